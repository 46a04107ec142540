import {
  pagesOf,
  type SiteWithUsers as Site,
  startAppWithStore,
  viewsOf,
} from "../../compare/express-rounds.js";
import { NO_SLOWER } from "../../runner/builds.js";
import { pinToCores } from "../../runner/cores.js";
import { formatNumber } from "../../runner/report/format.js";
import { interleave, rates, throughputFigures } from "../../runner/rounds.js";
import type { Bench, Figure, Scenario, Table } from "../../runner/scenario.js";
import { APPEND_ONLY } from "../../runner/servers.js";
import { ratio } from "../../runner/statistics.js";

const LIBRARIES = {
  "the replacement": "Coatcheck's replacement",
  "express-session": "express-session with connect-redis",
  "express-session in dictionary mode": "The same in dictionary mode",
};

const WORKLOADS = {
  reads: {
    label: "Pages that read the session",
    atLeast: 1.5,
    prepare: (_bench: Bench, site: Site) => site.pages,
  },
  "large-reads": {
    label: "Pages that read one of 20 keys",
    atLeast: 1.5,
    prepare: async (bench: Bench, site: Site) =>
      pagesOf(bench, site, await site.logUsersIn("?keys=20")),
  },
  changes: {
    label: "Pages that change one key",
    atLeast: 0.5,
    prepare: async (bench: Bench, site: Site) => viewsOf(bench, site, await site.logUsersIn()),
  },
  logins: {
    label: "Logins with `regenerate`",
    atLeast: 0.5,
    prepare: (_bench: Bench, site: Site) => site.logins,
  },
};

export const scenario: Scenario = {
  title: "The express-session replacement",
  question:
    "How does an application's speed change when it moves from express-session to the replacement?",
  parts: Object.keys(WORKLOADS),
  tables: [
    {
      heading: "Rate of the replacement",
      rows: Object.fromEntries(Object.entries(WORKLOADS).map(([key, { label }]) => [key, label])),
      columns: {
        "Relative to express-session":
          "Rate of * with the replacement, relative to express-session",
        "Relative to it in dictionary mode":
          "Rate of * with the replacement, relative to express-session in dictionary mode",
      },
      chart: "Requests per second through the replacement, relative to express-session",
    },
    ...Object.entries(WORKLOADS).map(([key, { label }]): Table => ({
      heading: label,
      rows: LIBRARIES,
      columns: {
        "Requests per second": `${key} with *`,
        "Application CPU": `${key} with *: CPU of app`,
        "Authority CPU": `${key} with *: CPU of server`,
        "Redis CPU": `${key} with *: CPU of Redis`,
      },
    })),
  ],
  async run(bench) {
    const options = { users: bench.quick ? 100 : 1_000, redis: APPEND_ONLY };
    const sites = {
      "the replacement": await startAppWithStore(bench, "replacement", options),
      "express-session": await startAppWithStore(bench, "express-session", options),
      "express-session in dictionary mode": await startAppWithStore(bench, "express-session", {
        ...options,
        variant: "dictionary-mode",
      }),
      "the replacement at e436f6c3": await startAppWithStore(bench, "replacement", {
        ...options,
        build: "e436f6c3",
      }),
    };
    const pinning = pinToCores(
      { "the applications": Object.values(sites).map(({ appPid }) => appPid) },
      // wrk inherits the core of this process.
      { wrk: process.pid, "the stores": Object.values(sites).flatMap((site) => site.storePids) },
    );
    const figures: Figure[] = [];
    for (const [part, { prepare, atLeast }] of Object.entries(WORKLOADS)) {
      if (!bench.parts.includes(part)) continue;
      const sides: Record<string, Site["pages"]> = {};
      for (const [name, site] of Object.entries(sites)) {
        sides[`${part} with ${name}`] = await prepare(bench, site);
      }
      const rounds = await interleave(bench, 5, sides);
      function compare(other: keyof typeof sites): Parameters<typeof ratio> {
        return [
          `Rate of ${part} with the replacement, relative to ${other}`,
          rates(rounds, `${part} with the replacement`, `${part} with ${other}`),
        ];
      }
      figures.push(
        { ...ratio(...compare("express-session")), target: { atLeast } },
        ratio(...compare("express-session in dictionary mode")),
        { ...ratio(...compare("the replacement at e436f6c3")), target: NO_SLOWER.target },
        ...throughputFigures(rounds),
      );
    }
    return {
      figures,
      notes: [
        `The same handlers run with each library and its own Redis, which has an append-only file. The replacement is set up as the migration guide shows, with the old store still attached. wrk sends the cookies of ${formatNumber(options.users)} users in turn over 50 connections, and logins carry no cookie. The page is only a status line. No request failed, every change was saved and every login stored a session. ${pinning}`,
        "The replacement switches Express's request and response objects to V8's dictionary mode, which also speeds up Express itself. The targets compare with unmodified express-session, and the third application gives express-session the same switch.",
      ],
    };
  },
};
