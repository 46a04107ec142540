// Runs generated programs, and shrinks the first example of each kind of failure.

import fc from "fast-check";

import { print } from "../../../kit/process/print.js";
import { SEED } from "../../../kit/random/seed.js";
import { seededRandom } from "../../../kit/random/seeded-random.js";
import { compare } from "./compare.js";
import type { SharedContext } from "./context.js";
import type { Program } from "./program.js";
import { Run } from "./run.js";
import { describeProgram, shrink } from "./shrink.js";

async function check(shared: SharedContext, program: Program, compares: boolean) {
  const run = await new Run(shared, program).execute();
  const failures = new Map([...run.oracle.violations].map((kind) => [kind, ""]));
  const rules = [...run.oracle.exemptions];
  let compared = 0;
  if (compares && failures.size === 0) {
    const original = await new Run(shared, program, {
      isOriginal: true,
      number: run.number,
    }).execute();
    const result = compare(program, original.log, run.log);
    if (result.violation !== undefined) failures.set(...result.violation);
    if (result.allowed !== undefined) rules.push(result.allowed);
    compared = result.equal;
  }
  return { failures, rules, compared, steps: run.log.length, requests: run.requests };
}

/** Runs programs until they have taken `steps` steps. Returns the failures and some counts. */
export async function search(
  shared: SharedContext,
  arbitrary: fc.Arbitrary<Program>,
  { steps, compares }: { steps: number; compares: boolean },
) {
  const random = seededRandom(SEED);
  const failures = new Set<string>();
  const counts: Record<string, number> = {};
  function count(name: string, added = 1): void {
    counts[name] = (counts[name] ?? 0) + added;
  }
  while ((counts["steps"] ?? 0) < steps) {
    const drawing = { seed: Math.floor(random() * 2 ** 31), numRuns: 1, unbiased: true };
    for (const program of fc.sample(arbitrary, drawing)) {
      const result = await check(shared, program, compares);
      count("steps", Math.max(result.steps, 1));
      count("programs");
      count("requests", result.requests);
      if (compares) count("equal responses", result.compared);
      for (const rule of result.rules) count(rule);
      for (const [kind, detail] of result.failures) {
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
    }
  }
  return { failures: [...failures], counts };
}
