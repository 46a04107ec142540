// CI does not run the mutants, so only the gate's own tests keep their safety checks in the source.

import { describe, expect, it } from "vitest";

import { loadMutants, type Mutant } from "../guarantee/mutants/mutant.ts";
import { testFiles } from "../suites.ts";

const SLOW = new Set(testFiles("slow"));

/** The files that `.ci/run` runs whole: `npm test`, and the suite `gate` without the releases. */
const GATE = new Set([
  ...testFiles("main").filter((path) => !SLOW.has(path)),
  ...testFiles("gate").filter((path) => !path.startsWith("compat/")),
]);

/** Requires every listed file, because a run of the mutant does not show that each one kills it. */
function isInGate({ tests }: Mutant): boolean {
  return tests.every((path) => GATE.has(path.replace(/^test\//, "")));
}

describe("a mutant", () => {
  const mutants = loadMutants();

  it("lists only tests of the gate, unless gateExemption says why it accepts no revoked session", () => {
    const unguarded = mutants.filter(
      (mutant) => !isInGate(mutant) && (mutant.gateExemption ?? "") === "",
    );

    expect(unguarded.map(({ name, tests }) => `${name}: ${tests.join(", ")}`)).toEqual([]);
  });

  it("has no gateExemption if all of its tests are in the gate", () => {
    const needless = mutants.filter((mutant) => isInGate(mutant) && "gateExemption" in mutant);

    expect(needless.map(({ name }) => name)).toEqual([]);
  });
});
