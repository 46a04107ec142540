import assert from "node:assert/strict";
import { setTimeout as sleep } from "node:timers/promises";

import { AppClient } from "../../compare/app-client.ts";
import { versionsNote } from "../../compare/apps.ts";
import {
  COATCHECK,
  type Library,
  SESSION_LIBRARIES,
  startStores,
} from "../../compare/libraries.ts";
import { runConcurrently } from "../../runner/concurrency.ts";
import type { Figure, Scenario } from "../../runner/scenario.ts";
import { count } from "../../runner/statistics.ts";
import { failureCount, trialCount } from "../../runner/trials.ts";

const CONCURRENCY = 50;
const SLOW_REQUESTS = 4;
/** The longest duration of a slow request, and the longest delay before the logout. */
const MAX_DELAY_MS = 100;

const LIBRARIES: readonly Library[] = [
  COATCHECK,
  { title: "node-redis cache, writing with `SET EX`", app: "node-redis" },
  { title: "node-redis cache, writing with `SET EX XX`", app: "node-redis", variant: "set-xx" },
  ...SESSION_LIBRARIES,
  {
    title: "express-session, if the slow requests only read",
    app: "express-session",
    variant: "reads-only",
  },
];

export const scenario: Scenario = {
  title: "Logout during slow requests",
  question: "With each library, can a slow request that writes to the session undo a logout?",
  options: { races: { type: "string", description: "logouts per library (default: 2000)" } },
  tables: [
    {
      heading: "Library",
      rows: Object.fromEntries(LIBRARIES.map(({ title }) => [title, title])),
      columns: {
        "Sessions still valid one second later": "*: valid",
        "Logouts that overlapped a slow request": "*: overlapped",
      },
    },
  ],
  async run(bench) {
    const races = trialCount(bench, "races", bench.quick ? 10 : 2_000);
    const storeUrlOf = await startStores(bench);
    const figures: Figure[] = [];
    const violations: string[] = [];
    for (const library of LIBRARIES) {
      bench.progress(library.title);
      const apps = await Promise.all([
        AppClient.start(bench, library, storeUrlOf(library)),
        AppClient.start(bench, library, storeUrlOf(library)),
      ]);
      let [validSessions, overlaps] = [0, 0];
      await runConcurrently({ count: races, width: CONCURRENCY }, async () => {
        const { isValid, hasOverlap } = await race(...apps);
        validSessions += Number(isValid);
        overlaps += Number(hasOverlap);
      });
      await Promise.all(apps.map((app) => app.stop()));
      figures.push(
        failureCount(`${library.title}: valid`, validSessions, overlaps),
        count(`${library.title}: overlapped`, overlaps, "higher"),
      );
      if (library === COATCHECK && validSessions > 0) {
        violations.push("A Coatcheck session was valid after its logout");
      }
    }
    const method = `Each library runs the same application in two processes, and handles ${races.toLocaleString("en-US")} logouts, up to ${CONCURRENCY} at a time. The user logs out through one process, while the other serves ${SLOW_REQUESTS} requests of up to ${MAX_DELAY_MS} ms that write to the session. One second later, the benchmark sends a copy of the old cookies to both processes. It fails if Coatcheck accepts them.`;
    return { figures, violations, notes: [method, versionsNote()] };
  },
};

async function race(first: AppClient, second: AppClient) {
  const cookies = await first.login();
  assert(await second.accepts(cookies), "A session was refused before its logout");

  let inFlight = SLOW_REQUESTS;
  const requests = Array.from({ length: SLOW_REQUESTS }, async () => {
    // A request can fail on a busy machine. Its write is atomic, so the race still counts.
    await second.visitSlowPage(cookies, Math.random() * MAX_DELAY_MS).catch(() => undefined);
    inFlight -= 1;
  });
  await sleep(Math.random() * MAX_DELAY_MS);
  await first.logout(cookies);
  const hasOverlap = inFlight > 0;
  await Promise.all([...requests, sleep(1_000)]);

  const results = await Promise.all([first.accepts(cookies), second.accepts(cookies)]);
  return { hasOverlap, isValid: results.includes(true) };
}
