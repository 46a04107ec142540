import fc from "fast-check";
import { describe, expect, it } from "vitest";

import { SEED } from "./seed.js";

describe("a property test without options", () => {
  it("uses the seed of the run", () => {
    expect(fc.check(fc.property(fc.nat(), () => true)).seed).toBe(SEED);
  });

  it("draws sequences up to their maximum length", () => {
    const lengths = fc
      .sample(fc.array(fc.nat(), { maxLength: 80 }), 5_000)
      .map(({ length }) => length);

    expect(Math.max(...lengths)).toBe(80);
  });
});
