import * as fc from "fast-check";
import { describe, expect, it } from "vitest";

import { runDetails } from "./run-details.ts";
import { SEED } from "./seed.ts";

describe("a property test without options", () => {
  it("uses the seed of the run", async () => {
    const { seed } = await runDetails(fc.property(fc.nat(), () => true));

    expect(seed).toBe(SEED);
  });

  it("draws sequences up to their maximum length", async () => {
    const arrays = await fc.sample(fc.array(fc.nat(), { maxLength: 80 }), { numRuns: 5_000 });

    expect(Math.max(...arrays.map(({ length }) => length))).toBe(80);
  });
});

it("returns the smallest counterexample of a property that fails", async () => {
  const { failed, counterexample } = await runDetails(fc.property(fc.nat(), (n) => n < 10));

  expect({ failed, counterexample }).toEqual({ failed: true, counterexample: [10] });
});
