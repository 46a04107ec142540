import { spawnSync } from "node:child_process";
import { rmSync } from "node:fs";
import { availableParallelism } from "node:os";
import { parseArgs, styleText } from "node:util";

import { ROOT } from "../../kit/process/child.ts";
import { print } from "../../kit/process/print.ts";
import { acquireRedis } from "../../kit/redis/acquire.ts";
import { loadMutants, type Mutant, problemsOf } from "./mutant.ts";
import { runHarness } from "./run-harness.ts";
import { SHORT_TIMEOUT_MS, type Run, runTests } from "./run-tests.ts";
import { copyTree, withMutant } from "./tree.ts";

/*
 * Checks that each safety check has a test that fails without it (S-56). The run fails if a mutant
 * survives, and also if no test at all passes with it, because code that does not run proves nothing.
 *
 * Several copies of the tree are tested at a time, and they share one Redis.
 */

type Verdict =
  | { readonly kind: "killed"; readonly by: readonly string[]; readonly onlyTimedOut?: boolean }
  | { readonly kind: "survived" }
  /** The mutant cannot be applied, or its code does not run. */
  | { readonly kind: "broken"; readonly why: string };

/** One more than the cores, because many tests wait. */
const WORKERS = Math.min(availableParallelism() + 1, 8);
/** The slowest test file takes a quarter of this. A mutant that hangs the tests is noticed by them. */
const MUTANT_MS_MAX = 120_000;
/** All test files that any mutant names, one after the other on a slow machine. */
const BASELINE_MS_MAX = 1_800_000;
/** One failure is enough, unless no test passed before it. */
const FIRST_FAILURE = ["--bail=1"];
const FIRST_PASS = ["--reporter=./test/guarantee/mutants/fail-and-pass-reporter.ts"];
const SHORT_TIMEOUT = [`--testTimeout=${SHORT_TIMEOUT_MS}`];
/** The harness's timing is random, so one run can miss a mutant. */
const HARNESS_ATTEMPTS = 3;
const NAME_WIDTH = 56;
const FILE_WIDTH = 40;

/** The mutants to try. */
interface Selection {
  /** Each is text in their names, or the beginning of the paths of their files. */
  readonly only: readonly string[];
  /** Selects every `of`th mutant, starting at `number`. */
  readonly part: { readonly number: number; readonly of: number };
  /** Files that changed: their mutants are tried whatever the part. */
  readonly touched: ReadonlySet<string>;
  /** True: skip the test run on the unmodified source. */
  readonly green: boolean;
  /** No further mutant starts after this time. */
  readonly minutes: number;
  /** True: run the fault harness on the mutants that list faults. */
  readonly byFaults: boolean;
  /** True: list the mutants that no longer match the tree, and run no tests. */
  readonly checkOnly: boolean;
}

function readSelection(): Selection {
  const { values, positionals } = parseArgs({
    allowPositionals: true,
    options: {
      part: { type: "string", default: "1/1" },
      touched: { type: "string" },
      green: { type: "boolean", default: false },
      minutes: { type: "string", default: "Infinity" },
      check: { type: "boolean", default: false },
      faults: { type: "boolean", default: false },
    },
  });
  const [, number, of] = /^(\d+)\/(\d+)$/.exec(values.part) ?? [];
  if (number === undefined || of === undefined) {
    throw new Error(`Cannot take part ${values.part}: it must be like 1/2`);
  }
  const minutes = Number(values.minutes);
  if (!(minutes > 0)) throw new Error(`Cannot take ${values.minutes} minutes: it must be above 0`);
  return {
    only: positionals.length === 0 ? [""] : positionals,
    part: { number: Number(number), of: Number(of) },
    touched: values.touched === undefined ? new Set() : changedSince(values.touched),
    green: values.green || values.faults,
    minutes,
    byFaults: values.faults,
    checkOnly: values.check,
  };
}

function changedSince(revision: string): ReadonlySet<string> {
  const { status, stdout } = spawnSync("git", ["diff", "--name-only", revision], {
    cwd: ROOT,
    encoding: "utf8",
  });
  if (status !== 0) throw new Error(`Cannot compare with ${revision}: git does not know it`);
  return new Set(stdout.split("\n"));
}

/** The mutants of changed files come first, because the time limit may exclude the rest. */
function select({ only, part, touched, byFaults }: Selection): readonly Mutant[] {
  const named = loadMutants().filter(
    ({ name, file, faults }) =>
      only.some((text) => name.includes(text) || file.startsWith(text)) &&
      (!byFaults || faults !== undefined),
  );
  return [
    ...named.filter(({ file }) => touched.has(file)),
    ...named.filter(({ file }, at) => at % part.of === part.number - 1 && !touched.has(file)),
  ];
}

async function main(selection: Selection): Promise<number> {
  const mutants = select(selection);
  if (mutants.length === 0) {
    print(`No mutant has "${selection.only.join('" or "')}" in its name and is of that part`);
    return 1;
  }
  if (selection.checkOnly) return check(mutants);
  const tests = [...new Set(mutants.flatMap((mutant) => mutant.tests))].sort();
  const needsRedis = tests.some((file) => /^test\/(store|guarantee\/fault)\//.test(file));
  const redis = needsRedis && !selection.byFaults ? await acquireRedis() : undefined;
  // The harness needs the whole machine.
  const workers = selection.byFaults ? 1 : Math.min(WORKERS, mutants.length);
  const trees = Array.from({ length: workers }, copyTree);
  try {
    if (!selection.green && !(await passesUnmutated(trees[0] ?? "", tests, redis?.url))) return 1;
    return await testMutants(mutants, trees, { ...selection, redisUrl: redis?.url });
  } finally {
    for (const tree of trees) rmSync(tree, { recursive: true, force: true });
    await redis?.release();
  }
}

/** Prints every mutant that no longer matches the tree. Returns the exit code. */
function check(mutants: readonly Mutant[]): number {
  const stale = mutants.filter((mutant) => problemsOf(mutant).length > 0);
  for (const mutant of stale) print(`${mutant.name}: ${problemsOf(mutant).join("; ")}`);
  print(`${mutants.length - stale.length} of ${mutants.length} mutants match the tree`);
  return stale.length === 0 ? 0 : 1;
}

/** A test that fails on the unmodified source would appear to kill every mutant. */
async function passesUnmutated(
  tree: string,
  tests: readonly string[],
  redisUrl: string | undefined,
): Promise<boolean> {
  const run = { tree, tests, redisUrl, timeoutMs: BASELINE_MS_MAX, options: [] };
  const { passed, failed, titles } = await runTests(run);
  if (failed > 0 || passed === 0) {
    print(`Failed before any mutation: ${titles.length === 0 ? "no test ran" : titles.join("; ")}`);
    return false;
  }
  print(`${tests.length} test files pass on the unmodified tree (${passed} tests)\n`);
  return true;
}

/** Tests one mutant at a time in each tree, until the time limit. Returns the exit code. */
async function testMutants(
  mutants: readonly Mutant[],
  trees: readonly string[],
  { redisUrl, minutes, byFaults }: Selection & { readonly redisUrl: string | undefined },
): Promise<number> {
  const endMs = performance.now() + minutes * 60_000;
  print(`          ${"mutant".padEnd(NAME_WIDTH)}  ${"file".padEnd(FILE_WIDTH)}  killed by`);
  const waiting = [...mutants];
  const notKilled: Mutant[] = [];
  async function work(tree: string): Promise<void> {
    while (performance.now() < endMs) {
      const mutant = waiting.shift();
      if (mutant === undefined) return;
      const verdict = byFaults
        ? await withMutant(tree, mutant, async () => await verdictOfHarness(tree, mutant))
        : await testMutant(tree, mutant, redisUrl);
      print(row(mutant, verdict));
      if (verdict.kind !== "killed") notKilled.push(mutant);
    }
  }
  await Promise.all(trees.map(work));
  const tried = mutants.length - waiting.length;
  const rest = waiting.length > 0 ? `, ${waiting.length} more not run within the time limit` : "";
  print(`\n${tried - notKilled.length} of ${tried} killed${rest}`);
  return notKilled.length === 0 ? 0 : 1;
}

/**
 * A busy machine causes timeouts too. One counts as a kill only if the same test passes without the
 * mutant, and then fails with it again.
 */
async function testMutant(
  tree: string,
  mutant: Mutant,
  redisUrl: string | undefined,
): Promise<Verdict> {
  const run = {
    tree,
    tests: mutant.tests,
    redisUrl,
    timeoutMs: MUTANT_MS_MAX,
    options: SHORT_TIMEOUT,
  };
  async function tryMutant(how: Run): Promise<Verdict> {
    return await withMutant(tree, mutant, async () => await verdictOfTests(how, mutant));
  }
  const verdict = await tryMutant(run);
  if (verdict.kind === "killed" && verdict.onlyTimedOut === true) {
    const { titles } = await runTests(run);
    const suspects = verdict.by.filter((title) => !titles.includes(title));
    const again = await tryMutant(run);
    if (again.kind === "survived") return again;
    const isKilled =
      again.kind === "killed" &&
      (again.onlyTimedOut !== true || again.by.some((title) => suspects.includes(title)));
    if (isKilled) return again;
  } else if (verdict.kind !== "broken") {
    return verdict;
  }
  return await tryMutant({ ...run, timeoutMs: BASELINE_MS_MAX, options: [] });
}

async function verdictOfTests(run: Run, mutant: Mutant): Promise<Verdict> {
  const quickRun = { ...run, options: [...run.options, ...FIRST_FAILURE] };
  let quick = await runTests(quickRun);
  // On a busy machine another guard may step in, such as that of a late Sync for a dead call.
  if (quick.failed === 0) quick = await runTests(quickRun);
  if (quick.failed === 0) return { kind: "survived" };
  const { titles, onlyTimedOut, hasLoadError } = quick;
  const isRunning =
    !hasLoadError &&
    (quick.passed > 0 ||
      (await runTests({ ...run, options: [...run.options, ...FIRST_PASS] })).passed > 0 ||
      (await runTests({ ...run, tests: [broadTestOf(mutant)] })).passed > 0);
  return isRunning
    ? { kind: "killed", by: titles, onlyTimedOut }
    : { kind: "broken", why: `no test can pass: ${titles[0] ?? ""}` };
}

async function verdictOfHarness(tree: string, { faults = [] }: Mutant): Promise<Verdict> {
  for (let attempt = 1; attempt <= HARNESS_ATTEMPTS; attempt += 1) {
    const found = await runHarness(tree, faults);
    if (found.length > 0) return { kind: "killed", by: found };
  }
  return { kind: "survived" };
}

/** Returns a broad test file. If any of its tests passes, the mutant's code runs. */
function broadTestOf({ file }: Mutant): string {
  return file.startsWith("client/")
    ? "test/api/sdk/follow.test.ts"
    : "test/store/redis/lifecycle.redis.test.ts";
}

function row(mutant: Mutant, verdict: Verdict): string {
  const file = mutant.file.replace(/^(client|server)\/(src\/)?/, "$1/");
  const columns = `${mutant.name.padEnd(NAME_WIDTH)}  ${file.padEnd(FILE_WIDTH)}`;
  switch (verdict.kind) {
    case "killed": {
      const [first = "", ...more] = verdict.by;
      const others = more.length === 0 ? "" : ` (and ${more.length} more)`;
      const timeout = verdict.onlyTimedOut === true ? " (by a timeout)" : "";
      return `${styleText("green", "killed  ")}  ${columns}  ${first}${others}${timeout}`;
    }
    case "survived":
      return `${styleText("red", "SURVIVED")}  ${columns}`;
    case "broken":
      return `${styleText("red", "BROKEN  ")}  ${columns}  ${verdict.why}`;
  }
}

process.exitCode = await main(readSelection());
