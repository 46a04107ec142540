import assert from "node:assert/strict";
import { setTimeout as sleep } from "node:timers/promises";

import { startBalancer } from "../../../test/kit/reverse-proxies/balancer.ts";
import { type App, logIn, startApp } from "../../compare/apps.ts";
import { sdkEnvironment } from "../../compare/express-rounds.ts";
import { SETUP_NOTE, startSetup } from "../../load/setup.ts";
import { paced, runConcurrently } from "../../runner/concurrency.ts";
import { missesPerSession, REQUESTS_PER_SESSION } from "../../runner/manual/capacity/formulas.ts";
import { formatNumber } from "../../runner/report/format.ts";
import { measure } from "../../runner/rounds.ts";
import type { Figure, Scenario } from "../../runner/scenario.ts";
import { startRedis } from "../../runner/servers.ts";
import { cost } from "../../runner/statistics.ts";

interface Case {
  readonly processes: number;
  readonly routing: "random" | "hash";
  /** The number of a session's requests that change it. */
  readonly changes: number;
}

/** In order of size, because the service only grows. */
const CASES: readonly Case[] = [
  { processes: 3, routing: "random", changes: 0 },
  { processes: 3, routing: "hash", changes: 0 },
  { processes: 10, routing: "random", changes: 0 },
  { processes: 10, routing: "hash", changes: 0 },
  { processes: 10, routing: "random", changes: 3 },
  { processes: 10, routing: "hash", changes: 3 },
  { processes: 30, routing: "random", changes: 0 },
  { processes: 30, routing: "hash", changes: 0 },
];
const FULL = { cases: CASES, sessions: 250, warmUpSessions: 50, idleMs: 1_500 };
const QUICK = { cases: CASES.slice(0, 2), sessions: 20, warmUpSessions: 0, idleMs: 100 };
const PER_SECOND = 1_000;

export const scenario: Scenario = {
  title: "A service with many processes",
  question:
    "How many requests are cache hits if a balancer spreads each session over a service's processes?",
  tables: [
    {
      heading: "Service",
      rows: Object.fromEntries(CASES.map((each) => [nameOf(each), nameOf(each)])),
      columns: {
        "Cache hits": "*: hits",
        "Misses per session": "*: misses",
        "Misses by the formula": "*: formula",
        "Authority CPU per request": "*: CPU of server",
        "Of that, without requests": "*: idle CPU of server",
      },
    },
  ],
  async run(bench) {
    const plan = bench.quick ? QUICK : FULL;
    const setup = await startSetup(bench);
    const options = { args: [(await startRedis(bench)).url], env: sdkEnvironment(bench, setup) };
    const authority = { server: setup.child.pid };
    const apps: App[] = [];
    const figures: Figure[] = [];
    const deviations: number[] = [];
    for (const each of plan.cases) {
      const name = nameOf(each);
      bench.progress(name);
      const isFirst = apps.length === 0;
      await runConcurrently({ count: each.processes - apps.length, width: 3 }, async () =>
        apps.push(await startApp(bench, "counted-replacement", options)),
      );
      const origins = apps.map((app) => app.origin);
      const origin = await startBalancer(bench, origins, each.routing);
      const warmUp = plan.warmUpSessions * (isFirst ? 4 : 1);
      await browse(origin, await logUsersIn(origin, warmUp), each.changes);
      const idle = await measure(authority, () => sleep(plan.idleMs, { count: 1 }));

      const cookies = await logUsersIn(origin, plan.sessions);
      const before = await readCounters(apps);
      const round = await measure(authority, () => browse(origin, cookies, each.changes));
      const after = await readCounters(apps);
      const [hits, misses] = [after.hits - before.hits, after.misses - before.misses];
      assert(hits + misses >= round.count, "The SDKs counted fewer validations than requests");

      const expected = missesPerSession(each.routing === "hash" ? 1 : each.processes, each.changes);
      deviations.push(Math.abs(misses / plan.sessions - expected));
      const idleUs = ((idle.cpuUs["server"] ?? NaN) * idle.perSecond) / round.perSecond;
      figures.push(
        { ...cost(`${name}: hits`, "%", [(100 * hits) / (hits + misses)]), better: "higher" },
        cost(`${name}: misses`, "", [misses / plan.sessions]),
        cost(`${name}: formula`, "", [expected]),
        cost(`${name}: CPU of server`, "µs", [round.cpuUs["server"] ?? NaN]),
        cost(`${name}: idle CPU of server`, "µs", [idleUs]),
        { ...cost(`${name}: requests`, "/s", [round.perSecond]), better: "higher" },
      );
    }
    const deviation = cost("Largest error of the formula, in misses per session", "", [
      Math.max(...deviations),
    ]);
    return {
      figures: [...figures, { ...deviation, target: { atMost: 1 } }],
      notes: [
        `Each process runs the express-session replacement with its own SDK client. nginx either picks a process at random, or runs the manual's recipe that hashes on the session cookie. In each row, ${plan.sessions} users log in through nginx, and then take turns to make ${REQUESTS_PER_SESSION} requests each, at up to ${formatNumber(PER_SECOND)} per second in all. No request failed. Hits and misses are the sums of the SDKs' counters, and leave out the logins. A request that changes the session validates it several times, which adds hits.`,
        "The authority's CPU time includes lease renewals and polls of the log. The last column estimates their share from a pause before the logins. A session's requests are so close together that they share touches, so slower users cause more touches per request.",
        SETUP_NOTE,
      ],
    };
  },
};

function nameOf({ processes, routing, changes }: Case): string {
  const name = `${processes} processes, ${routing === "hash" ? "cookie hash" : "random"}`;
  return changes === 0 ? name : `${name}, ${changes} changes per session`;
}

async function logUsersIn(origin: string, count: number): Promise<string[]> {
  const cookies: string[] = [];
  await runConcurrently({ count, width: 16 }, async () => cookies.push(await logIn({ origin })));
  return cookies;
}

/** Sends each user's requests, one after the other and with the changes evenly spaced. */
async function browse(origin: string, cookies: readonly string[], changes: number) {
  const period = REQUESTS_PER_SESSION / (changes + 1);
  for (let request = 1; request <= REQUESTS_PER_SESSION; request += 1) {
    const isChange = request % period === 0 && request < REQUESTS_PER_SESSION;
    const [method, path] = isChange ? ["POST", "/view"] : ["GET", "/me"];
    await paced({ count: cookies.length, perSecond: PER_SECOND, width: 16 }, async (user) => {
      const headers = { cookie: cookies[user] ?? "" };
      const response = await fetch(origin + path, { method, headers });
      await response.arrayBuffer();
      assert.equal(response.status, 200, `${method} ${path} returned ${response.status}`);
    });
  }
  return { count: cookies.length * REQUESTS_PER_SESSION };
}

/** Sums the counters of the applications' SDK clients. */
async function readCounters(apps: readonly App[]): Promise<Record<"hits" | "misses", number>> {
  const sums = { hits: 0, misses: 0 };
  for (const { child } of apps) {
    const reading = (child.stdout.match(/^counters /gm)?.length ?? 0) + 1;
    process.kill(child.pid, "SIGUSR2");
    const [, json = ""] = await child.waitForLine(new RegExp(`^counters ${reading} (.*})$`));
    const { hits, misses } = JSON.parse(json) as typeof sums;
    sums.hits += hits;
    sums.misses += misses;
  }
  return sums;
}
