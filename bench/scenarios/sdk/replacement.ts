// A change costs the application, the authority and Redis about a third each. Only Redis has a hot
// spot: Lua costs more than the commands. Larger batches do not raise the rate.

import {
  loginsOf,
  logUsersIn,
  mixOf,
  moveUsers,
  pagesOf,
  type Round,
  type SiteWithStore,
  startSite,
  userCount,
  viewsOf,
} from "../../compare/express-rounds.ts";
import { SETUP_NOTE } from "../../load/setup.ts";
import { pinToCores } from "../../runner/cores.ts";
import { formatNumber } from "../../runner/report/format.ts";
import { interleave, rates, throughputFigures } from "../../runner/rounds.ts";
import type { Bench, Figure, Scenario } from "../../runner/scenario.ts";
import { cost, crossing, median, ratio } from "../../runner/statistics.ts";

const ROUNDS = 15;

/** The applications, each with its file. */
const APPS = {
  "the replacement": "replacement",
  "express-session": "express-session",
  "no sessions": "no-sessions",
  "only the old store's calls": "old-store-calls",
  "only the SDK's calls": "sdk-calls",
} as const;

type AppName = keyof typeof APPS;

interface Workload {
  readonly label: string;
  readonly atLeast?: number;
  /** The percentage of changes, if all other requests are plain reads. */
  readonly changes?: number;
  /** Further pairs of applications to compare. */
  readonly pairs?: readonly (readonly [AppName, AppName])[];
  /** `oldSite` has express-session and the replacement's old store. */
  readonly prepare: (bench: Bench, site: SiteWithStore, oldSite: SiteWithStore) => Promise<Round>;
}

const WORKLOADS: Readonly<Record<string, Workload>> = {
  reads: {
    label: "Pages that read the session",
    changes: 0,
    atLeast: 1.5,
    pairs: [["no sessions", "express-session"]],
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
    pairs: [["only the old store's calls", "express-session"]],
    async prepare(bench, site, oldSite) {
      const cookies = await logUsersIn(bench, oldSite);
      const isReplacement = "server" in site.store;
      return pagesOf(bench, site, isReplacement ? await moveUsers(site, cookies) : cookies);
    },
  },
  mix: {
    label: "90 % reads, 9 % changes and 1 % logins",
    prepare: (bench, site) => mixOf(bench, site, { changes: 9, logins: 1 }),
  },
  "rare-changes": readsWith(3),
  "some-changes": readsWith(10),
  changes: {
    label: "Pages that change one key",
    changes: 100,
    atLeast: 0.4,
    pairs: [["only the SDK's calls", "express-session"]],
    prepare: async (bench, site) => viewsOf(bench, site, await logUsersIn(bench, site)),
  },
  logins: {
    label: "Logins with `regenerate`",
    atLeast: 0.4,
    pairs: [["only the SDK's calls", "express-session"]],
    prepare: (bench, site) => Promise.resolve(loginsOf(bench, site)),
  },
};

const MAIN_PAIR = ["the replacement", "express-session"] as const;

function readsWith(changes: number): Workload {
  const label = `Reads with ${changes} % changes`;
  return { label, changes, prepare: (bench, site) => mixOf(bench, site, { changes }) };
}

function appsOf({ pairs = [] }: Workload): AppName[] {
  return [...new Set([...MAIN_PAIR, ...pairs.flat()])];
}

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
  },
  tables: [
    {
      heading: "Rate of the replacement",
      rows: WORKLOAD_LABELS,
      columns: {
        "Relative to express-session":
          "Rate of * with the replacement, relative to express-session",
        "Requests per second": "* with the replacement",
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
    {
      heading: "CPU per request",
      rows: WORKLOAD_LABELS,
      columns: {
        "Replacement: application": "* with the replacement: CPU of app",
        Authority: "* with the replacement: CPU of server",
        "Its Redis": "* with the replacement: CPU of Redis",
        "express-session: application": "* with express-session: CPU of app",
        "Its own Redis": "* with express-session: CPU of Redis",
      },
    },
  ],
  async run(bench) {
    const workloads = Object.entries(WORKLOADS).filter(([part]) => bench.parts.includes(part));
    const oldSite = await startSite(bench, "express-session");
    const sites = new Map<AppName, SiteWithStore>([["express-session", oldSite]]);
    for (const name of workloads.flatMap(([, workload]) => appsOf(workload))) {
      if (!sites.has(name))
        sites.set(name, await startSite(bench, APPS[name], { redis: oldSite.redis }));
    }
    const pinning =
      bench.options["pinned"] === true ? pin([...sites.values()]) : "No process is pinned.";
    const figures: Figure[] = [];
    for (const [part, workload] of workloads) {
      const { prepare, atLeast, pairs = [] } = workload;
      const sides: Record<string, Round> = {};
      for (const name of appsOf(workload)) {
        sides[`${part} with ${name}`] = await prepare(bench, sites.get(name) ?? oldSite, oldSite);
      }
      const rounds = await interleave(bench, ROUNDS, sides);
      const ratios = [MAIN_PAIR, ...pairs].map(([name, other], index) =>
        ratio(
          `Rate of ${part} with ${name}, relative to ${other}`,
          rates(rounds, `${part} with ${name}`, `${part} with ${other}`),
          index === 0 && atLeast !== undefined ? { atLeast } : {},
        ),
      );
      figures.push(
        ...ratios,
        ...throughputFigures(rounds),
        ...(await latenciesAlone(bench, sides)),
      );
    }
    return {
      figures: [...figures, ...breakEven(figures)],
      notes: [
        `The same handlers run with each library. express-session uses a Redis with an append-only file, which is also the replacement's old store. The replacement is set up as the migration guide shows. ${SETUP_NOTE} ${pinning}`,
        `wrk sends the cookies of ${formatNumber(userCount(bench))} users in turn over 50 connections, or over one for the latency. Logins carry no cookie. A moved session was created by express-session, and its requests carry both cookies. The page is only a status line. Applications without sessions, or with only the old store's or the SDK's calls, are baselines. No request failed, every change was saved and every login stored a session. Each workload has ${ROUNDS} rounds of 2 s. The share of changes at which both libraries are equal is interpolated from the median ratios at 0, 3, 10 and 100 % changes.`,
      ],
    };
  },
};

/** Interpolates the time per request, which unlike the rate is roughly linear in the share. */
function breakEven(figures: readonly Figure[]): Figure[] {
  const points = Object.entries(WORKLOADS).flatMap(([part, { changes }]) => {
    const name = `Rate of ${part} with the replacement, relative to express-session`;
    const samples = figures.find((figure) => figure.name === name)?.samples ?? [];
    return changes === undefined ? [] : [{ x: changes, y: 1 / median(samples) }];
  });
  if (points.some(({ y }) => Number.isNaN(y))) return [];
  const name = "Share of changes at which both libraries have the same rate";
  return [{ name, unit: "%", better: "higher", samples: [crossing(points, 1)], target: {} }];
}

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
