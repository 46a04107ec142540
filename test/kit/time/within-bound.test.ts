import { expect, it } from "vitest";

import { readWithinBound } from "./within-bound.ts";

it.each([
  { first: "200", forMs: 3_000, result: "401" },
  { first: "200", forMs: 3_001, result: "200" },
  { first: "200", forMs: 29_000, result: "200" },
  { first: "503", forMs: 29_000, result: "401" },
  { first: "503", forMs: 31_000, result: "503" },
])("returns $result if a read gives $first for $forMs ms", async ({ first, forMs, result }) => {
  let nowMs = 0;
  function read(): string {
    const status = nowMs < forMs ? first : "401";
    nowMs += 3_000;
    return status;
  }
  const options = { expected: "401", unavailable: /503/, staleUntilMs: 3_000, nowMs: () => nowMs };

  expect(await readWithinBound(read, options)).toBe(result);
});
