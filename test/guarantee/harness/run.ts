import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { parseArgs } from "node:util";

import { print } from "../../kit/process/print.js";
import { SEED } from "../../kit/random/seed.js";
import { seededRandom } from "../../kit/random/seeded-random.js";
import { CHECKS } from "./checks/checks.js";
import { gatherEvidence } from "./checks/evidence.js";
import type { CheckResult, Violation } from "./checks/violation.js";
import { L_MS, MAX_LAG_MS, SystemUnderTest } from "./deployment/deployment.js";
import { ALL_FAULTS } from "./faults/faults.js";
import { choosePairs, PAIR_PREFIX } from "./faults/pairs.js";
import { readHistories } from "./history.js";
import { type InjectionOptions, NO_FAULT, injectFaults } from "./inject-faults.js";
import { outOf, formatTable, totalTransportCounts } from "./report.js";

/*
 * Runs the whole system as processes under mixed traffic, injects one fault after another, and then
 * checks each process's history.
 */

const USAGE =
  "npm run suite -- faults [--seconds 180] [--seed <whole number>] [<part of a fault's name>…]";
const BOUNDS = { maxStalenessMs: L_MS, maxLagMs: MAX_LAG_MS };
const VIOLATIONS_SHOWN = 20;
/** `inconclusive`: no invariant was violated, but the run did not test what it should. */
const EXIT = { violated: 1, inconclusive: 2 } as const;

function readOptions(): InjectionOptions {
  const { values, positionals } = parseArgs({
    allowPositionals: true,
    options: { seconds: { type: "string", default: "180" }, seed: { type: "string" } },
  });
  const seconds = Number(values.seconds);
  const seed = Number(values.seed ?? SEED);
  function isSelected(name: string): boolean {
    return positionals.length === 0 || positionals.some((part) => name.includes(part));
  }
  const pairs = isSelected(PAIR_PREFIX) ? choosePairs(seededRandom(seed)) : [];
  const selected = [...ALL_FAULTS.filter(({ name }) => isSelected(name)), ...pairs];
  if (!(seconds > 0) || !Number.isInteger(seed) || selected.length === 0)
    throw new RangeError(USAGE);
  const faults = selected.filter(({ name, skipReason }) => {
    const reason = skipReason?.();
    if (reason !== undefined) print(`skipped: ${name}, because ${reason}`);
    return reason === undefined;
  });
  if (faults.length === 0) throw new Error("None of these faults can be injected on this machine");
  return { seconds, seed, faults };
}

async function main(options: InjectionOptions): Promise<void> {
  const { seconds, seed, faults } = options;
  print(`seed ${seed}: ${faults.length} kinds of faults, for ${seconds} s, L ${L_MS} ms\n`);
  const folder = mkdtempSync(join(tmpdir(), "coatcheck-faults-"));
  const system = await SystemUnderTest.start(folder, seed);
  const { episodes, violations: runViolations } = await injectFaults(system, options);
  await system.stop();

  const records = readHistories(folder);
  const evidence = gatherEvidence(records, episodes, BOUNDS);
  const results = CHECKS.map((check) => check(evidence));
  const violations = [
    ...runViolations,
    ...system.violations,
    ...results.flatMap((result) => result.violations),
  ];
  print(`\n${formatTable(evidence, violations)}\n`);
  print(formatCases(results));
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
    print(`Violations per invalidated token: ${outOf(0, evidence.trials.length)}`);
    rmSync(folder, { recursive: true });
    for (const kind of unstreamed) print(`NOT TESTED: streams of ${kind}`);
    if (evidence.trials.length === 0 || unstreamed.length > 0) process.exitCode = EXIT.inconclusive;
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

for (const signal of ["SIGINT", "SIGTERM"] as const) {
  // Exiting runs the handlers that kill the child processes.
  process.once(signal, () => process.exit(1));
}
await main(readOptions());
