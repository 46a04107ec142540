import { readFileSync } from "node:fs";

import { describe, expect, it } from "vitest";

import { readConstants, SOURCES } from "../../../bench/runner/manual/capacity/constants.ts";
import { headlineTables } from "../../../bench/runner/manual/headline.ts";
import { PAGES, renderPage } from "../../../bench/runner/manual/pages.ts";
import { readResults } from "../../../bench/runner/report/results.ts";
import { rowsOf } from "../../../bench/runner/report/tables.ts";
import { RECORDED, renderReport, reportPath } from "../../../bench/runner/report/write-report.ts";
import { findScenarios, loadScenario } from "../../../bench/runner/run-scenario.ts";
import { cost, count, text } from "../../../bench/runner/statistics.ts";
import { ROOT } from "../../kit/process/child.ts";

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

  it.each(PAGES)("has the same figures as %s, which the same command updates", async (page) => {
    const content = readFileSync(ROOT + page, "utf8");

    expect(content).toContain("<!-- /measured -->");
    expect(content).toBe(await renderPage(page, RESULTS));
  });

  it("shows a run's arguments, exact counts, text cells and failed checks", async () => {
    const figures = [count("validate", 57_467), text("peek", "Never")];
    const report = await renderReport("elsewhere", {
      "sdk/cached": { ...CACHED, figures, args: "--kills 5", violations: ["a write was lost"] },
    });

    expect(report).toMatch(/sdk\/cached --kills 5`.*Failed check:\*\* a write was lost/s);
    expect(report).toContain("| 57,467 ");
    expect(report).toContain("| Never ");
  });

  it.each(SCENARIOS)(
    "finds a recorded figure for every table row and column of %s",
    (name, { tables = [] }) => {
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

  it("shows the error of a failed run, and marks a quick run", async () => {
    const report = await renderReport("elsewhere", {
      "sdk/cached": { ...CACHED, mode: "quick", failure: "Redis did not start" },
    });

    expect(report).toContain("The latest run of `sdk/cached` failed.");
    expect(report).toContain("Redis did not start");
    expect(report).toContain("This was a quick run");
  });

  it("lists all figures of a scenario without tables, except in the manual", async () => {
    const results = { "server/validate": { ...CACHED, figures: [count("bare reads", 39_512)] } };

    expect(await renderReport("elsewhere", results)).toMatch(/bare reads +\| 39,512/);
    expect(await renderReport(RECORDED, results)).not.toContain("server/validate");
  });

  it("shows a figure with a target only once", async () => {
    const figure = { ...cost("validate", "×", [7.77, 8.88, 9.99]), target: {} };
    const figures = [figure, { ...figure, name: "a copy" }, { ...count("other", 5), target: {} }];
    const report = await renderReport("elsewhere", { "sdk/cached": { ...CACHED, figures } });

    expect(report.match(/8\.88.*\)/g)).toEqual(["8.88 × (7.77 to 9.99)"]);
    expect(report).toContain("| other ");
  });

  it("shows neither targets nor comparisons with a commit", async () => {
    expect(await renderReport(RECORDED, RESULTS)).not.toMatch(/\| Target|: reached|\b[\da-f]{8}\b/);
  });
});

describe("the published figures", () => {
  it("are stored without their rounds", () => {
    expect(readFileSync(`${RECORDED}/results.json`, "utf8")).not.toContain('"samples"');
  });

  it("come from a version of Node that the product supports", () => {
    const manifest = readFileSync(`${ROOT}package.json`, "utf8");
    const { engines } = JSON.parse(manifest) as { engines: { node: string } };
    const supported = Number(/\d+/.exec(engines.node)?.[0]);
    const outdated = Object.entries(RESULTS)
      .filter(([, { machine }]) => !(Number(/Node (\d+)/.exec(machine)?.[1]) >= supported))
      .map(([name]) => name);

    expect(outdated).toEqual([]);
  });

  it("come from one machine for the README and for the capacity model", async () => {
    const mixed = { ...RESULTS, "sdk/express": { ...RESULTS["sdk/express"], machine: "other" } };

    await expect(renderPage("README.md", mixed)).rejects.toThrow("need one machine");
    expect(new Set(SOURCES.map((name) => RESULTS[name]?.machine)).size).toBe(1);
  });

  it("give the README only a run of the fleet that it describes", async () => {
    const other = { ...RESULTS["fleet/many-replicas"], args: "--replicas 2" };

    await expect(
      renderPage("README.md", { ...RESULTS, "fleet/many-replicas": other }),
    ).rejects.toThrow("without arguments");
  });

  it("stand in the manual too, if the README has them", async () => {
    const figure = /(?<=[|:] )-?[\d.,]+(?= (?!gateway))/g;
    const tables = Object.values(headlineTables(RESULTS)).join();
    const figures = tables.match(figure) ?? [];

    expect(figures).toHaveLength(60);
    expect((await renderReport(RECORDED, RESULTS)).match(figure)).toEqual(
      expect.arrayContaining(figures),
    );
  });

  it("agree with the SDK's comment on the size of a cached session", () => {
    const source = readFileSync(`${ROOT}client/src/options/client-options.ts`, "utf8");
    const stated = /Each takes about[\s*]+([\d.]+) KB/.exec(source)?.[1];

    // The size of an entry depends on the version of Node.
    expect(Math.abs((1000 * Number(stated)) / readConstants(RESULTS).entry - 1)).toBeLessThan(0.1);
  });
});
