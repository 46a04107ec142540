// Runs generated programs, and shrinks the first example of each kind of failure.

import { inspect } from "node:util";

import * as fc from "fast-check";

import { print } from "../../../kit/process/print.ts";
import { SEED } from "../../../kit/random/seed.ts";
import { seededRandom } from "../../../kit/random/seeded-random.ts";
import { compare, type Runs } from "./compare.ts";
import type { SharedContext } from "./context.ts";
import type { Program } from "./program.ts";
import { Run } from "./run.ts";
import { describeProgram, shrink } from "./shrink.ts";

/** Draws programs without end. */
export async function* draw(
  arbitrary: fc.Arbitrary<Program>,
  seed: number,
): AsyncGenerator<Program, never> {
  const random = seededRandom(seed);
  for (;;) {
    const drawing = { seed: Math.floor(random() * 2 ** 31), numRuns: 1 };
    yield* await fc.sample(fc.noBias(arbitrary), drawing);
  }
}

/** Repeats a run on express-session. */
export async function repeat(shared: SharedContext, program: Program, run: Run): Promise<Runs> {
  const original = await new Run(shared, program, run).execute();
  return { program, originals: original.log, replacements: run.log };
}

function show(value: unknown): string {
  return inspect(value, { depth: 6, breakLength: Infinity, compact: true, maxStringLength: 60 });
}

async function check(shared: SharedContext, program: Program, compares: boolean) {
  const run = await new Run(shared, program).execute();
  const failures = new Map([...run.oracle.violations].map((kind) => [kind, ""]));
  const rules = [
    ...run.oracle.exemptions,
    ...run.revoker.placed.map((scope) => `revocations between calls (${scope})`),
  ];
  const mismatches = compares ? compare(await repeat(shared, program, run)) : [];
  for (const { rule } of mismatches) if (rule !== undefined) rules.push(rule);
  // The other fields of a request usually differ for the same cause as the first.
  const wrong = mismatches.find(({ rule }) => rule === undefined);
  if (wrong !== undefined) {
    const { index, field, expected, actual } = wrong;
    const detail = `at entry ${index}, ${show(expected)} became ${show(actual)}`;
    failures.set(`differs from express-session in ${field}`, detail);
  }
  return { failures, rules, steps: run.log.length, requests: run.requests };
}

/** Runs programs until they have taken `steps` steps. Returns the failures and some counts. */
export async function search(
  shared: SharedContext,
  arbitrary: fc.Arbitrary<Program>,
  { steps, compares }: { steps: number; compares: boolean },
) {
  const failures = new Set<string>();
  const counts: Record<string, number> = {};
  function count(name: string, added = 1): void {
    counts[name] = (counts[name] ?? 0) + added;
  }
  for await (const program of draw(arbitrary, SEED)) {
    const result = await check(shared, program, compares);
    count("steps", Math.max(result.steps, 1));
    count("programs");
    count("requests", result.requests);
    for (const rule of result.rules) count(rule);
    for (const [kind, detail] of result.failures) {
      count(`FAILED ${kind}`);
      if (failures.has(kind)) continue;
      failures.add(kind);
      let shown = detail;
      const smallest = await shrink(program, async (smaller) => {
        const found = (await check(shared, smaller, compares)).failures.get(kind);
        shown = found ?? shown;
        return found !== undefined;
      });
      print(`${kind} ${shown}\n${describeProgram(smallest)}\n`);
    }
    if ((counts["steps"] ?? 0) >= steps) break;
  }
  return { failures: [...failures], counts };
}
