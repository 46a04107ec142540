import { describe, expect, it } from "vitest";

import { runsTable, summarize } from "../../../scripts/run-records.js";

describe("the summary of a long run", () => {
  it("has Vitest's totals and the Redis version, without colours", () => {
    const output = [
      "Redis: Valkey 9.1.0, valkey-server on port 26695",
      " Test Files  1 failed | 90 passed (91)",
      "\u001B[2m      Tests \u001B[22m \u001B[31m2 failed\u001B[39m | 7 passed\u001B[90m (9)\u001B[39m",
    ].join("\n");

    expect(summarize(output)).toEqual({ totals: ["2 failed, 7 passed"], redis: "Valkey 9.1.0" });
  });

  it("has the total of the mutants, and no line of a single mutant", () => {
    const output = "killed    a mutant  a.ts  reports 1 of 2 killed\n\n919 of 920 killed\n";

    expect(summarize(output)).toEqual({ totals: ["919 of 920 killed"] });
  });
});

it("the table of long runs shows a failed run as failed, with its commit", () => {
  const setup = { day: "2026-12-31", minutes: 3, node: "20.20.2", scale: "ci", seed: "7" };
  const mutants = { passed: false, totals: ["1 of 2 killed"], commit: "0f07a264", ...setup };

  expect(runsTable({ mutants }).split("\n").at(-1)).toBe(
    "| `mutants` | **Failed** | 1 of 2 killed | `0f07a264` | 2026-12-31 | 3 | Node 20.20.2, scale `ci`, seed 7 |",
  );
});
