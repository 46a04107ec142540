import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { parseArgs } from "node:util";

import { VOTE_WINDOW_MS } from "#server/store/redis/connection/vote-proofs.ts";

import { print } from "../../kit/process/print.ts";
import { SEED } from "../../kit/random/seed.ts";
import { CHECKS } from "./checks/checks.ts";
import { type Bounds, gatherEvidence } from "./checks/evidence.ts";
import type { CheckResult, Violation } from "./checks/violation.ts";
import { L_MS, MAX_LAG_MS, SystemUnderTest } from "./deployment/deployment.ts";
import { faultFamilies, faultFamiliesWithVotes, filterFaults } from "./faults/faults.ts";
import { KEY_REMOVAL_RUN_S, KeyRemovals } from "./faults/key-removals.ts";
import { PAIR_PREFIX } from "./faults/pairs.ts";
import { readHistories } from "./history.ts";
import { NO_FAULT, injectFaults } from "./inject-faults.ts";
import {
  countAcrossStarts,
  countDelegations,
  countKeyRemovals,
  countKinds,
  countSignedSessions,
  outOf,
  formatReach,
  formatSignedSessions,
  formatTable,
  totalTransportCounts,
} from "./report.ts";
import type { Plan } from "./schedule.ts";

/*
 * Runs the whole system as processes under mixed traffic, injects one fault after another, and then
 * checks each process's history.
 */

const USAGE =
  "npm run suite -- faults [--votes] [--seconds 180 | --once] [--seed <whole number>] [<part of a fault's name>…]";
const BOUNDS = { maxStalenessMs: L_MS, maxLagMs: MAX_LAG_MS };
const VOTE_BOUNDS = { maxStalenessMs: L_MS, voteWindowMs: VOTE_WINDOW_MS };
const VIOLATIONS_SHOWN = 20;
/** `inconclusive`: no invariant was violated, but the run did not test what it should. */
const EXIT = { violated: 1, inconclusive: 2 } as const;

interface Run extends Plan {
  readonly hasVotes: boolean;
}

function readPlan(): Run {
  const { values, positionals } = parseArgs({
    allowPositionals: true,
    options: {
      seconds: { type: "string" },
      once: { type: "boolean", default: false },
      seed: { type: "string" },
      votes: { type: "boolean", default: false },
    },
  });
  const seconds = Number(values.seconds ?? 180);
  const seed = Number(values.seed ?? SEED);
  const kinds = values.votes ? faultFamiliesWithVotes(seed) : faultFamilies(seed);
  // A pair's name contains the names of its faults, which must not select it.
  const families = filterFaults(kinds, ({ name }) => {
    const selector = name.startsWith(PAIR_PREFIX) ? PAIR_PREFIX : name;
    return positionals.length === 0 || positionals.some((part) => selector.includes(part));
  });
  const hasTwoLengths = values.once && values.seconds !== undefined;
  if (!(seconds > 0) || hasTwoLengths || !Number.isInteger(seed) || families.length === 0)
    throw new RangeError(USAGE);
  return { families, seed, seconds: values.once ? undefined : seconds, hasVotes: values.votes };
}

async function main(plan: Run): Promise<void> {
  const { seconds, seed } = plan;
  const families = filterFaults(plan.families, ({ name, skipReason }) => {
    const reason = skipReason?.();
    if (reason !== undefined) print(`skipped: ${name}, because ${reason}`);
    return reason === undefined;
  });
  if (families.length === 0)
    throw new Error("None of these faults can be injected on this machine");
  const length = seconds === undefined ? "once each" : `for ${seconds} s`;
  print(`seed ${seed}: ${countKinds(families)} kinds of faults, ${length}, L ${L_MS} ms\n`);
  const folder = mkdtempSync(join(tmpdir(), "coatcheck-faults-"));
  const system = await SystemUnderTest.start(folder, plan);
  const removesKeys = (seconds ?? 0) >= KEY_REMOVAL_RUN_S;
  const { episodes, violations: runViolations } = await injectFaults(
    system,
    { ...plan, families },
    removesKeys ? () => new KeyRemovals(system, folder, seed) : undefined,
  );
  await system.stop();

  const records = readHistories(folder);
  const evidence = gatherEvidence(records, episodes, boundsOf(plan));
  const results = CHECKS.map((check) => check(evidence));
  const violations = [
    ...runViolations,
    ...system.violations,
    ...results.flatMap((result) => result.violations),
  ];
  print(`\n${formatTable(evidence, violations)}\n`);
  print(formatReach(plan.families, episodes));
  print(formatCases(results));
  const { accepted, checked } = countDelegations(evidence);
  print(
    `Delegation tokens: ${accepted} accepted from a cache, ${checked} of them checked more than L after their invalidation`,
  );
  const signed = countSignedSessions(evidence);
  print(formatSignedSessions(signed));
  const older = countAcrossStarts(evidence);
  print(
    `Signed sessions older than their receiver: ${older.used} used despite an event before its start, ` +
      `${older.replayed} replayed that had ended before it`,
  );
  const { removals, probed, latestMs } = countKeyRemovals(evidence);
  print(
    `Key removals: ${removals}, with ${probed} tokens accepted from a cache and probed past the bound; ` +
      `latest acceptance ${latestMs.toFixed(0)} ms after a removal`,
  );
  const unstreamed = (["validations", "writes", "syncs"] as const).filter((kind) => {
    const { streamed, late, cut, unary } = totalTransportCounts(records, kind);
    print(
      `Streams of ${kind}: ${streamed} results (${late} after their deadline), ` +
        `${cut} items on streams that broke; ${unary} unary calls`,
    );
    // Every retry of a Sync is a unary call, so those can be the majority.
    return streamed <= (kind === "syncs" ? 0 : unary);
  });
  if (violations.length === 0) {
    const rate = outOf(0, evidence.trials.length);
    print(`Result: ${episodes.length} faults; violations per invalidated token: ${rate}`);
    rmSync(folder, { recursive: true });
    const isIncomplete = seconds === undefined && episodes.length < countKinds(plan.families);
    const untested = [
      ...unstreamed.map((kind) => `streams of ${kind}`),
      isIncomplete && "the skipped kinds of faults",
      checked === 0 && "delegation tokens",
      Math.min(signed.used, signed.checked, signed.replayed) === 0 && "signed sessions",
      older.used === 0 && "signed sessions that are older than their receiver",
      older.replayed === 0 && "signed sessions that ended before their receiver started",
      removesKeys && probed === 0 && "key removals",
    ].filter((subject) => subject !== false);
    for (const subject of untested) print(`NOT TESTED: ${subject}`);
    if (untested.length > 0) process.exitCode = EXIT.inconclusive;
    return;
  }
  print(formatViolations(violations));
  system.writeLogs(folder);
  writeFileSync(join(folder, "episodes.json"), JSON.stringify({ seed, episodes }, undefined, 2));
  print(`Seed ${seed}. The history and the logs are in ${folder}`);
  process.exitCode = violations.every(({ label }) => label === NO_FAULT)
    ? EXIT.inconclusive
    : EXIT.violated;
}

function boundsOf({ hasVotes }: Run): Bounds {
  return hasVotes ? VOTE_BOUNDS : BOUNDS;
}

function formatCases(results: readonly CheckResult[]): string {
  const counts = results.map(({ label, cases }) => `${label} ${cases}`);
  const untested = results.filter(({ cases }) => cases === 0).map(({ label }) => label);
  const warning = untested.length === 0 ? "" : `\nNOT TESTED: ${untested.join(", ")}`;
  return `Cases per invariant: ${counts.join(", ")}${warning}`;
}

function formatViolations(violations: readonly Violation[]): string {
  const lines = violations
    .toSorted((a, b) => a.atMs - b.atMs)
    .slice(0, VIOLATIONS_SHOWN)
    .map(({ label, atMs, sentence }) => `  ${label} at ${atMs.toFixed(0)} ms: ${sentence}`);
  return [`VIOLATIONS: ${violations.length}`, ...lines].join("\n");
}

await main(readPlan());
