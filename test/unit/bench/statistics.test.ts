import { describe, expect, it } from "vitest";

import { interleave } from "../../../bench/runner/rounds.ts";
import type { Bench, Figure } from "../../../bench/runner/scenario.ts";
import { median, medianRange, percentile, ratio } from "../../../bench/runner/statistics.ts";

function rate(...samples: number[]): Figure {
  return { name: "rate", unit: "/s", better: "higher", samples };
}

describe("the statistics of benchmarks", () => {
  it("find the median by value", () => {
    expect([[100, 9, 10], [1, 100, 9, 10], []].map(median)).toEqual([10, 9.5, NaN]);
  });

  it("find percentiles by nearest rank", () => {
    const values = Array.from({ length: 200 }, (_none, at) => 200 - at);

    expect([0, 50, 99, 99.9].map((p) => percentile(values, p))).toEqual([1, 100, 198, 200]);
  });

  it("leave the extremes out of the median's range only if there are enough rounds", () => {
    expect(medianRange([50, 2, 3, 4, 1])).toEqual({ low: 1, high: 50 });
    expect(medianRange([90, 2, 3, 4, 5, 6, 7, 8, 1])).toEqual({ low: 2, high: 8 });
  });

  it("divide round by round, in the direction of the bound", () => {
    expect(ratio("r", [rate(10, 1), rate(20, 4)])).toMatchObject({
      samples: [0.5, 0.25],
      better: "higher",
    });
    expect(ratio("r", [rate(1), rate(2)], { atMost: 1 }).better).toBe("lower");
    expect(() => ratio("r", [rate(1), rate(1, 2)])).toThrow("rounds differ");
  });

  it("come from rounds that alternate their order, without the warm-up", async () => {
    const bench: Bench = {
      quick: false,
      folder: "",
      options: {},
      parts: [],
      profileFolder: undefined,
      progress: () => undefined,
      defer: () => undefined,
    };
    let turn = 0;

    expect(await interleave(bench, 2, { a: () => turn++, b: () => turn++ })).toEqual({
      a: [2, 5],
      b: [3, 4],
    });
  });
});
