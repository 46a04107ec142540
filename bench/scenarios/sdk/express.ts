// An adapter's cache hit has no hot spot. It runs between two system calls with cold CPU caches, so
// it costs several times as much as in a loop. Check a change with `--trace-gc`: if requests
// survive scavenges, see the comment on `OpenVisit`.

import { startApp } from "../../compare/apps.ts";
import {
  loginsOf,
  logUsersIn,
  pagesOf,
  startSite,
  userCount,
} from "../../compare/express-rounds.ts";
import { FRAMEWORKS, measureRoutes, ROUTES_TABLE } from "../../compare/guarded-routes.ts";
import { SETUP_NOTE } from "../../load/setup.ts";
import { formatNumber } from "../../runner/report/format.ts";
import { interleave, rates, throughputFigures } from "../../runner/rounds.ts";
import type { Bench, Figure, Findings, Scenario, Target } from "../../runner/scenario.ts";
import { ratio } from "../../runner/statistics.ts";

export const scenario: Scenario = {
  title: "Express pages and logins",
  question:
    "How many pages and logins per second does an Express application serve with each session library, and what does a cache hit cost behind each adapter?",
  tables: [
    {
      heading: "Library",
      rows: {
        "no sessions": "None (baseline)",
        "the adapter": "Coatcheck's Express adapter",
        "express-session": "express-session with connect-redis",
        "the node-redis cache": "node-redis client-side cache",
      },
      columns: {
        "Pages per second": "pages with *",
        "Logins per second": "logins with *",
      },
    },
    ROUTES_TABLE,
  ],
  parts: ["libraries", ...Object.keys(FRAMEWORKS)],
  async run(bench) {
    const results = bench.parts.includes("libraries") ? [await compareLibraries(bench)] : [];
    // This part comes last, because it pins this process to a core.
    results.push(await measureRoutes(bench));
    return {
      figures: results.flatMap(({ figures }) => figures),
      notes: [...results.flatMap(({ notes = [] }) => notes), SETUP_NOTE],
    };
  },
};

async function compareLibraries(bench: Bench): Promise<Findings> {
  const adapter = await startSite(bench, "express-adapter");
  const expressSession = await startSite(bench, "express-session");
  const nodeRedis = await startSite(bench, "node-redis");
  const bare = { app: await startApp(bench, "no-sessions", {}) };
  const cookies = await logUsersIn(bench, adapter);
  const rounds = {
    ...(await interleave(bench, 5, {
      "pages with no sessions": pagesOf(bench, bare, cookies),
      "pages with the adapter": pagesOf(bench, adapter, cookies),
      "pages with express-session": pagesOf(
        bench,
        expressSession,
        await logUsersIn(bench, expressSession),
      ),
      "pages with the node-redis cache": pagesOf(
        bench,
        nodeRedis,
        await logUsersIn(bench, nodeRedis),
      ),
    })),
    ...(await interleave(bench, 3, {
      "logins with the adapter": loginsOf(bench, adapter),
      "logins with express-session": loginsOf(bench, expressSession),
    })),
  };
  function compare(side: keyof typeof rounds, other: typeof side, target?: Target): Figure {
    return ratio(`Rate of ${side}, relative to ${other}`, rates(rounds, side, other), target);
  }
  return {
    figures: [
      compare("pages with the adapter", "pages with no sessions", { atLeast: 0.85 }),
      compare("pages with the adapter", "pages with express-session", { atLeast: 1 }),
      compare("pages with the adapter", "pages with the node-redis cache"),
      compare("logins with the adapter", "logins with express-session", {}),
      ...throughputFigures(rounds),
    ],
    notes: [
      `The same application runs with each library and its own Redis. With Coatcheck, the middleware has default options and \`require()\` guards the page. The page is only a status line, so a real page dilutes the cost of every library. wrk sends the cookies of ${formatNumber(userCount(bench))} users in turn, also to the baseline. No request failed, each library rejected a page request without a cookie, and every login stored a session.`,
    ],
  };
}
