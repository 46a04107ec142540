import { describe, expect, inject, it } from "vitest";

import { exploreWrites } from "./write-stream.ts";

const TIMEOUT_MS = 3_600_000;
const IS_DEEP = inject("isModelDeep");

describe("writes on a stream that breaks (R5, P-87, P-113)", () => {
  it.each([
    { writes: 1, breaks: IS_DEEP ? 3 : 2 },
    { writes: 2, breaks: IS_DEEP ? 1 : 0 },
  ])(
    "take effect once, and as reported: $writes with $breaks breaks",
    { timeout: TIMEOUT_MS },
    async (scope) => {
      const { states, counterexample } = await exploreWrites(scope);

      process.stdout.write(`${scope.writes} writes, ${scope.breaks} breaks: ${states} states\n`);
      expect(counterexample?.join("\n")).toBeUndefined();
    },
  );
});
