import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { parseArgs } from "node:util";

import { print } from "../../kit/process/print.js";
import { SEED } from "../../kit/random/seed.js";
import { seededRandom } from "../../kit/random/seeded-random.js";
import { CHECKS } from "./checks/checks.js";
import { gatherEvidence } from "./checks/evidence.js";
import type { Finding, Violation } from "./checks/violation.js";
import { L_MS, MAX_LAG_MS, Site } from "./deployment/deployment.js";
import { ALL_FAULTS } from "./faults/faults.js";
import { choosePairs, PAIRED } from "./faults/pairs.js";
import { readHistories } from "./history.js";
import { type CourseOptions, NO_FAULT, runCourse } from "./inject-faults.js";
import { outOf, tableOf, totalCarried } from "./report.js";

/*
 * Runs the whole system as processes, under every kind of call, and has one fault after the other
 * befall it. What each process saw is checked afterwards.
 */

const USAGE =
  "npm run faults -- [--seconds 180] [--seed <whole number>] [<part of a fault's name>…]";
const BOUNDS = { maxStalenessMs: L_MS, maxLagMs: MAX_LAG_MS };
const VIOLATIONS_SHOWN = 20;
/** `unshown`: nothing was broken, but a fault did not happen, and has shown nothing. */
const EXIT = { broken: 1, unshown: 2 } as const;

function readOptions(): CourseOptions {
  const { values, positionals } = parseArgs({
    allowPositionals: true,
    options: { seconds: { type: "string", default: "180" }, seed: { type: "string" } },
  });
  const seconds = Number(values.seconds);
  const seed = Number(values.seed ?? SEED);
  function isNamed(name: string): boolean {
    return positionals.length === 0 || positionals.some((part) => name.includes(part));
  }
  const pairs = isNamed(PAIRED) ? choosePairs(seededRandom(seed)) : [];
  const named = [...ALL_FAULTS.filter(({ name }) => isNamed(name)), ...pairs];
  if (!(seconds > 0) || !Number.isInteger(seed) || named.length === 0) throw new RangeError(USAGE);
  const faults = named.filter(({ name, impossible }) => {
    const why = impossible?.();
    if (why !== undefined) print(`left out: ${name}, because ${why}`);
    return why === undefined;
  });
  if (faults.length === 0) throw new Error("None of these faults can be had on this machine");
  return { seconds, seed, faults };
}

async function main(options: CourseOptions): Promise<void> {
  const { seconds, seed, faults } = options;
  print(`seed ${seed}: ${faults.length} kinds of faults, for ${seconds} s, L ${L_MS} ms\n`);
  const folder = mkdtempSync(join(tmpdir(), "coatcheck-faults-"));
  const site = await Site.start(folder, seed);
  const { episodes, violations: troubles } = await runCourse(site, options);
  await site.stop();

  const records = readHistories(folder);
  const evidence = gatherEvidence(records, episodes, BOUNDS);
  const findings = CHECKS.map((check) => check(evidence));
  const violations = [...troubles, ...findings.flatMap((finding) => finding.violations)];
  print(`\n${tableOf(evidence, violations)}\n`);
  print(tellCases(findings));
  const { streamed, late, cut, unary } = totalCarried(records);
  print(
    `Validations: ${streamed} results over streams (${late} after their deadline), ` +
      `${cut} items on streams that broke, ${unary} unary calls`,
  );
  if (violations.length === 0) {
    print(`Promises broken, of the tokens that ended: ${outOf(0, evidence.trials.length)}`);
    rmSync(folder, { recursive: true });
    if (streamed <= unary) print("NOT PUT TO THE TEST: the validation stream");
    if (evidence.trials.length === 0 || streamed <= unary) process.exitCode = EXIT.unshown;
    return;
  }
  print(tell(violations));
  site.writeLogs(folder);
  writeFileSync(join(folder, "episodes.json"), JSON.stringify({ seed, episodes }, undefined, 2));
  print(`Seed ${seed}. The history and the logs are in ${folder}`);
  process.exitCode = violations.every(({ label }) => label === NO_FAULT)
    ? EXIT.unshown
    : EXIT.broken;
}

/** Says how often each promise was put to the test, and which was not at all. */
function tellCases(findings: readonly Finding[]): string {
  const told = findings.map(({ label, cases }) => `${label} ${cases}`);
  const untried = findings.filter(({ cases }) => cases === 0).map(({ label }) => label);
  const warning = untried.length === 0 ? "" : `\nNOT PUT TO THE TEST: ${untried.join(", ")}`;
  return `Cases of each promise: ${told.join(", ")}${warning}`;
}

function tell(violations: readonly Violation[]): string {
  const lines = violations
    .toSorted((a, b) => a.atMs - b.atMs)
    .slice(0, VIOLATIONS_SHOWN)
    .map(({ label, atMs, sentence }) => `  ${label} at ${atMs.toFixed(0)} ms: ${sentence}`);
  return [`BROKEN, ${violations.length} times`, ...lines].join("\n");
}

for (const signal of ["SIGINT", "SIGTERM"] as const) {
  // Exit handlers run, which end the processes.
  process.once(signal, () => process.exit(1));
}
await main(readOptions());
