import {
  loginsOf,
  logUsersIn,
  moveUsers,
  pagesOf,
  type Round,
  type SiteWithStore,
  startSite,
  userCount,
  viewsOf,
} from "../../compare/express-rounds.js";
import { SETUP_NOTE } from "../../load/setup.js";
import { pinToCores } from "../../runner/cores.js";
import { formatNumber } from "../../runner/report/format.js";
import { interleave, rates, throughputFigures } from "../../runner/rounds.js";
import type { Bench, Figure, Scenario, Table } from "../../runner/scenario.js";
import { cost, ratio } from "../../runner/statistics.js";

const LIBRARIES = {
  "the replacement": "Coatcheck's replacement",
  "express-session": "express-session with connect-redis",
  "express-session in dictionary mode": "The same in dictionary mode",
};

interface Workload {
  readonly label: string;
  readonly atLeast: number;
  /** `oldSite` has express-session and the replacement's old store. */
  readonly prepare: (bench: Bench, site: SiteWithStore, oldSite: SiteWithStore) => Promise<Round>;
}

const WORKLOADS: Readonly<Record<string, Workload>> = {
  reads: {
    label: "Pages that read the session",
    atLeast: 1.5,
    prepare: async (bench, site) => pagesOf(bench, site, await logUsersIn(bench, site)),
  },
  "large-reads": {
    label: "Pages that read one of 20 keys",
    atLeast: 1.5,
    prepare: async (bench, site) => pagesOf(bench, site, await logUsersIn(bench, site, "?keys=20")),
  },
  "moved-reads": {
    label: "Pages that read a moved session",
    atLeast: 1,
    async prepare(bench, site, oldSite) {
      const cookies = await logUsersIn(bench, oldSite);
      const isReplacement = "server" in site.store;
      return pagesOf(bench, site, isReplacement ? await moveUsers(site, cookies) : cookies);
    },
  },
  changes: {
    label: "Pages that change one key",
    atLeast: 0.4,
    prepare: async (bench, site) => viewsOf(bench, site, await logUsersIn(bench, site)),
  },
  logins: {
    label: "Logins with `regenerate`",
    atLeast: 0.4,
    prepare: (bench, site) => Promise.resolve(loginsOf(bench, site)),
  },
};

const WORKLOAD_LABELS = Object.fromEntries(
  Object.entries(WORKLOADS).map(([key, { label }]) => [key, label]),
);

export const scenario: Scenario = {
  title: "The express-session replacement",
  question:
    "How does an application's speed change when it moves from express-session to the replacement?",
  parts: Object.keys(WORKLOADS),
  options: {
    pinned: {
      type: "boolean",
      description: "give the applications one core, and all else another",
    },
    release: { type: "boolean", description: "also run the replacement of release e436f6c3" },
  },
  tables: [
    {
      heading: "Rate of the replacement",
      rows: WORKLOAD_LABELS,
      columns: {
        "Relative to express-session":
          "Rate of * with the replacement, relative to express-session",
        "Relative to it in dictionary mode":
          "Rate of * with the replacement, relative to express-session in dictionary mode",
      },
      chart: "Requests per second through the replacement, relative to express-session",
    },
    {
      heading: "Median latency, one request at a time",
      rows: WORKLOAD_LABELS,
      columns: {
        Replacement: "* with the replacement: latency alone",
        "express-session": "* with express-session: latency alone",
      },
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
    const oldSite = await startSite(bench, "express-session");
    const { redis } = oldSite;
    const sites: Record<string, SiteWithStore> = {
      "the replacement": await startSite(bench, "replacement", { redis }),
      "express-session": oldSite,
      "express-session in dictionary mode": await startSite(bench, "express-session", {
        redis,
        variant: "dictionary-mode",
      }),
    };
    if (bench.options["release"] === true) {
      const options = { redis, build: "e436f6c3" } as const;
      sites["the replacement at e436f6c3"] = await startSite(bench, "replacement", options);
    }
    const pinning =
      bench.options["pinned"] === true ? pin(Object.values(sites)) : "No process is pinned.";
    const figures: Figure[] = [];
    for (const [part, { prepare, atLeast }] of Object.entries(WORKLOADS)) {
      if (!bench.parts.includes(part)) continue;
      const sides: Record<string, Round> = {};
      for (const [name, site] of Object.entries(sites)) {
        sides[`${part} with ${name}`] = await prepare(bench, site, oldSite);
      }
      const rounds = await interleave(bench, 7, sides);
      for (const other of Object.keys(sites).slice(1)) {
        figures.push(
          ratio(
            `Rate of ${part} with the replacement, relative to ${other}`,
            rates(rounds, `${part} with the replacement`, `${part} with ${other}`),
            other === "express-session" ? { atLeast } : undefined,
          ),
        );
      }
      figures.push(...throughputFigures(rounds), ...(await latenciesAlone(bench, sides)));
    }
    return {
      figures,
      notes: [
        `The same handlers run with each library. express-session uses a Redis with an append-only file, which is also the replacement's old store. The replacement is set up as the migration guide shows. ${SETUP_NOTE} ${pinning}`,
        `wrk sends the cookies of ${formatNumber(userCount(bench))} users in turn over 50 connections, or over one for the latency. Logins carry no cookie. A moved session was created by express-session, and its requests carry both cookies. The page is only a status line. No request failed, every change was saved and every login stored a session.`,
        "The replacement switches Express's request and response objects to V8's dictionary mode, which also speeds up Express itself. The targets compare with unmodified express-session, and the third application gives express-session the same switch.",
      ],
    };
  },
};

function pin(sites: readonly SiteWithStore[]): string {
  const stores = sites.flatMap(({ store }) => Object.values(store).flat());
  return pinToCores(
    { "the applications": sites.map(({ app }) => app.child.pid) },
    // wrk inherits the core of this process.
    { wrk: process.pid, "the stores": stores },
  );
}

/** Measures the first two sides over one connection. They are already warm. */
async function latenciesAlone(bench: Bench, sides: Record<string, Round>): Promise<Figure[]> {
  const alone = Object.entries(sides)
    .slice(0, 2)
    .map(
      ([name, round]) => [name, () => round({ isWarmUp: false, flags: ["-c1", "-d1s"] })] as const,
    );
  const rounds = await interleave(bench, 3, Object.fromEntries(alone));
  return Object.entries(rounds).map(([name, results]) =>
    cost(
      `${name}: latency alone`,
      "ms",
      results.map(({ p50Ms }) => p50Ms),
    ),
  );
}
