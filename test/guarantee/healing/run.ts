/*
 * Runs random operations, two at a time, on the setup of `coatcheck init --sentinel`, and checks
 * that it heals without an operator.
 *
 * The run stops at the first of these failures, and keeps its logs and data:
 *
 * - An instance does not serve all partitions within 90 s, although all instances run and the
 *   Sentinels agree on a running primary.
 * - After a round, an instance or a cache accepts a session whose logout was acknowledged.
 * - An operation has no effect, or a process exits by itself.
 */

import assert from "node:assert/strict";
import { appendFileSync, mkdtempSync, rmSync } from "node:fs";
import { loadavg, tmpdir } from "node:os";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { inspect, parseArgs } from "node:util";

import { onExit } from "../../kit/process/on-exit.ts";
import { print } from "../../kit/process/print.ts";
import { SEED } from "../../kit/random/seed.ts";
import { seededRandom, shuffled } from "../../kit/random/seeded-random.ts";
import { type Member, WAIT_MS_MAX } from "./member.ts";
import { OPERATIONS, type Round } from "./operations.ts";
import { Setup } from "./setup.ts";
import { Traffic } from "./traffic.ts";

const RECOVERY_MS_MAX = 90_000;

const { values } = parseArgs({
  options: { minutes: { type: "string", default: "20" }, only: { type: "string" } },
});
const names = values.only?.split(",") ?? [...OPERATIONS.keys()];
if (!(Number(values.minutes) > 0) || !names.every((name) => OPERATIONS.has(name))) {
  print("Usage: npm run suite -- healing [--minutes 20] [--only <operation>,…]");
  print(`Operations: ${[...OPERATIONS.keys()].join(", ")}`);
  process.exit(2);
}

const folder = mkdtempSync(join(tmpdir(), "coatcheck-healing-"));
const keepFolder = onExit(() => {
  rmSync(folder, { recursive: true, force: true, maxRetries: 5 });
});
const setup = await Setup.create(folder);
const traffic = new Traffic(setup);
const selected = [...OPERATIONS]
  .filter(([name]) => names.includes(name))
  .map(([name, plan]) => ({ name, plan, count: 0 }));
const totals = { passed: 0, failed: 0, longestMs: 0 };

function log(line: string): void {
  const stamped = `${new Date().toISOString().slice(11, 23)} ${line}`;
  print(stamped);
  appendFileSync(join(folder, "run.log"), `${stamped}\n`);
}

/** The time counts from the latest change of the primary, or start of that node or an instance. */
async function recover(absent?: Member): Promise<void> {
  const instances = setup.instances.filter((instance) => instance !== absent);
  const startMs = performance.now();
  let reachable = { state: "", sinceMs: startMs, served: new Set<string>() };
  while (performance.now() - startMs < WAIT_MS_MAX) {
    await sleep(500);
    for (const { name, hasCrashed } of setup.members) assert(!hasCrashed, `${name} has crashed`);
    const primary = await setup.primary().catch(() => undefined);
    if (primary === undefined || !instances.every(({ isUp }) => isUp)) continue;
    const state = [primary, ...instances].map(({ upSinceMs }) => upSinceMs).join();
    if (state !== reachable.state) {
      reachable = { state, sinceMs: performance.now(), served: new Set() };
    }
    const { sinceMs, served } = reachable;
    const checks = instances.map((each) => traffic.checkService(each, served).catch(String));
    const problem = (await Promise.all(checks)).find((result) => typeof result === "string");
    const tookMs = performance.now() - sinceMs;
    totals.longestMs = Math.max(totals.longestMs, tookMs);
    const summary = `service on ${primary.name} after ${(tookMs / 1_000).toFixed(1)} s`;
    assert(tookMs <= RECOVERY_MS_MAX, `No ${summary}: ${problem ?? "too late"}`);
    if (problem !== undefined) continue;
    log(`  ${summary}`);
    return;
  }
  assert.fail("The Sentinels named no lasting primary");
}

async function runRound(random: () => number): Promise<void> {
  const primary = await setup.primary();
  const replicas = setup.nodes.filter((node) => node !== primary);
  const round: Round = { setup, random, primary, replicas, recover };
  // The least used operations come first, so that a run reaches all of them.
  const [first, ...rest] = shuffled(random, selected)
    .sort((a, b) => a.count - b.count)
    .map((kind) => ({ kind, ...kind.plan(round) }));
  assert(first !== undefined);
  const second = rest.find(({ claims }) => !claims.some((each) => first.claims.includes(each)));
  const pair = second === undefined ? [first] : [first, second];
  // A Redis replica stops first. Later it could be promoted, and stop before its election.
  if (replicas.some((node) => second?.claims.includes(node) === true)) pair.reverse();
  const delayMs = 8_000 * random() ** 2;
  await Promise.all(
    pair.map(async ({ kind, claims, run }, index) => {
      await sleep(index * delayMs);
      const members = setup.members.filter((member) => claims.includes(member));
      log(`  ${kind.name}: ${members.map(({ name }) => name).join(", ")}`);
      await run(pair[1 - index]);
      kind.count += 1;
    }),
  );
}

/** Waits for service, and then for the state in which the next round can start. */
async function heal(): Promise<void> {
  await recover();
  for (const member of setup.members) await setup.untilReady(member);
  await setup.untilAllVote();
}

async function runRounds(): Promise<void> {
  const random = seededRandom(SEED);
  const endMs = performance.now() + Number(values.minutes) * 60_000;
  do {
    log(`Round ${totals.passed + 1}`);
    // Includes the last logouts of the previous round, which this one can undo too.
    const first = Math.max(0, traffic.logouts.length - 64);
    await runRound(random);
    await heal();
    await traffic.checkLogouts(first);
    totals.passed += 1;
  } while (performance.now() < endMs);
  const { length } = traffic.logouts;
  const revoked = await traffic.checkLogouts(0);
  assert(revoked > 0, "No logout was tested");
  log(
    `None of ${length} logouts is undone: ${revoked} sessions are revoked, and the rest are gone`,
  );
}

try {
  log(`Seed ${SEED}, ${values.minutes} minutes, in ${folder}`);
  await Promise.all(setup.members.map((member) => member.start()));
  await heal();
  totals.longestMs = 0;
  await Promise.race([traffic.run(), runRounds()]);
} catch (error) {
  keepFolder();
  totals.failed = 1;
  log(`Load average: ${loadavg()[0]?.toFixed(1) ?? "unknown"}`);
  log(`FAILED with seed ${SEED}. The logs and the data are in ${folder}\n${inspect(error)}`);
}
print(`Operations: ${selected.map(({ name, count }) => `${name} ${count}`).join(", ")}`);
print(`Traffic: ${traffic.counts.logins} logins, ${traffic.counts.failures} failed calls`);
print(`Longest recovery: ${(totals.longestMs / 1_000).toFixed(1)} s`);
print(`${totals.passed} passed, ${totals.failed} failed`);
// Also ends the traffic, the processes, and an operation that is still running.
process.exit(totals.failed);
