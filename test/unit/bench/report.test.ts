import { readFileSync } from "node:fs";

import { describe, expect, it } from "vitest";

import { readResults } from "../../../bench/runner/report/results.js";
import { rowsOf } from "../../../bench/runner/report/tables.js";
import { RECORDED, renderReport, reportPath } from "../../../bench/runner/report/write-report.js";
import { findScenarios, loadScenario } from "../../../bench/runner/run-scenario.js";

const RESULTS = readResults(RECORDED);
const CACHED = RESULTS["sdk/cached"] ?? expect.unreachable();
const SCENARIOS = await Promise.all(
  findScenarios([])
    .filter((name) => name in RESULTS)
    .map(async (name) => [name, await loadScenario(name)] as const),
);

describe("the benchmark report", () => {
  it("is up to date (npm run bench -- --report --out bench/results/recorded)", async () => {
    expect(readFileSync(reportPath(RECORDED), "utf8")).toBe(await renderReport(RECORDED, RESULTS));
  });

  it.each(SCENARIOS)(
    "finds a recorded figure for every table row and column of %s",
    (name, { tables }) => {
      for (const table of tables) {
        const rows = rowsOf(table, RESULTS[name]?.figures ?? []);
        const columns = Object.keys(table.columns);
        expect(rows.map(({ label }) => label)).toEqual(Object.values(table.rows));
        expect(columns.filter((_, at) => rows.some(({ cells }) => cells[at]))).toEqual(columns);
      }
    },
  );

  it("names the machine of each scenario if the machines differ", async () => {
    const report = await renderReport("elsewhere", {
      "sdk/cached": { ...CACHED, machine: "machine A" },
      "sdk/express": { ...CACHED, machine: "machine B" },
    });

    expect(report).toMatch(/sdk\/cached`, run on \S+ on machine A/);
    expect(report).toMatch(/sdk\/express`, run on \S+ on machine B/);
    expect(report).not.toContain("All scenarios ran");
  });

  it("shows the error of a failed run, and does not check the targets of a quick run", async () => {
    const report = await renderReport("elsewhere", {
      "sdk/cached": { ...CACHED, mode: "quick", failure: "Redis did not start" },
    });

    expect(report).toContain("The latest run of `sdk/cached` failed.");
    expect(report).toContain("Redis did not start");
    expect(report).toContain("Not checked");
    expect(report).not.toMatch(/reached/i);
  });
});
