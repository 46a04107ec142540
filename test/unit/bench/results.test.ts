import { readFileSync } from "node:fs";

import { describe, expect, it } from "vitest";

import { compare } from "../../../bench/runner/report/compare.ts";
import { formatVerdict } from "../../../bench/runner/report/format.ts";
import {
  readResults,
  recordResult,
  type Result,
  withoutRounds,
} from "../../../bench/runner/report/results.ts";
import type { Figure } from "../../../bench/runner/scenario.ts";
import { testFolder } from "../../kit/process/test-folder.ts";

const FIGURE: Figure = { name: "f", unit: "×", better: "higher", samples: [99, 100, 101] };

function result(figure: Partial<Figure> = {}, rest: Partial<Result> = {}): Result {
  const metadata = { date: "2026-01-01", commit: "old", machine: "m", loadAverage: 0 };
  return {
    ...metadata,
    question: "?",
    mode: "full",
    seconds: 1,
    figures: [{ ...FIGURE, ...figure }],
    ...rest,
  };
}

describe("the comparison of two benchmark results", () => {
  it.each<[string, Partial<Figure>, string, number]>([
    ["a ratio that fell", { samples: [79, 80, 81] }, "REGRESSION s: f: worse", 1],
    ["a ratio that rose", { samples: [119, 120, 121] }, "s: f: better", 0],
    ["a cost that rose", { samples: [119, 120, 121], better: "lower" }, "worse", 1],
    ["a small step", { samples: [94, 95, 96] }, "Figures compared", 0],
    ["rounds that overlap", { samples: [79, 80, 100] }, "Figures compared", 0],
    ["a single round", { samples: [50] }, "too few rounds", 0],
    ["a ratio that is gone", { name: "other" }, "gone", 1],
  ])("reports the expected verdict for %s", (...[, figure, firstLine, count]) => {
    const { lines, regressions } = compare({ s: result() }, { s: result(figure) });

    expect(lines[0]).toContain(firstLine);
    expect(regressions).toBe(count);
  });

  it("lists an absolute rate that fell, and does not fail for it", () => {
    const { lines, regressions } = compare(
      { s: result({ unit: "/s" }) },
      { s: result({ unit: "/s", samples: [1, 2, 3] }) },
    );

    expect(lines[0]).toContain("worse");
    expect(regressions).toBe(0);
  });

  it("counts a failed run as a regression, although it retains the earlier figures", () => {
    expect(compare({ s: result() }, { s: result({}, { failure: "no" }) }).regressions).toBe(1);
  });

  it("throws if there is nothing to compare", () => {
    expect(() => compare({ s: result() }, {})).toThrow("no full run");
    expect(() => compare({ s: result() }, { s: result({}, { mode: "quick" }) })).toThrow(
      "no full run",
    );
  });
});

describe("recorded benchmark results", () => {
  it("are updated one scenario at a time, and a failed run keeps the earlier figures", () => {
    const folder = testFolder();

    recordResult(folder, "a", result());
    recordResult(folder, "b", result({}, { failure: "at first" }));
    recordResult(folder, "a", result({}, { commit: "new", figures: [], failure: "no" }));
    recordResult(folder, "b", result({}, { commit: "new" }));

    expect(readResults(folder)).toEqual({
      a: result({}, { failure: "no" }),
      b: result({}, { commit: "new" }),
    });
  });

  it("retain the median and range without the rounds, in one line that later runs leave alone", () => {
    const folder = testFolder();

    recordResult(folder, "a", withoutRounds(result({ samples: [9, 1 / 3, 2, 4, 8, 3] })));
    const results = recordResult(folder, "b", withoutRounds(result({ samples: [1_234_567] })));

    expect(readFileSync(`${folder}/results.json`, "utf8")).toContain(
      '{"name":"f","unit":"×","better":"higher","median":3.5,"range":[0.333333,9],"rounds":6}\n',
    );
    expect(results["a"]?.figures[0]?.samples).toEqual([0.333333, 3.5, 9]);
    expect(results["b"]?.figures[0]?.samples).toEqual([1_234_567]);
    expect(compare(results, { a: result({ samples: [0.1, 0.2, 0.3] }) }).regressions).toBe(1);
  });

  it("meet or miss a target according to the median of their samples", () => {
    const targets = [{ atLeast: 100 }, { atLeast: 101 }, { atMost: 100 }, { atMost: 99 }, {}];

    expect(targets.map((target) => formatVerdict({ ...FIGURE, target }))).toEqual([
      "≥ 100: reached",
      "≥ 101: NOT REACHED",
      "≤ 100: reached",
      "≤ 99: NOT REACHED",
      "",
    ]);
  });
});
