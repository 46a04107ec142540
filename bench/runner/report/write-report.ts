import { mkdirSync, rmSync, writeFileSync } from "node:fs";
import { dirname, join, relative, resolve } from "node:path";

import { ROOT } from "../../../test/kit/process/child.ts";
import { findScenarios, loadScenario } from "../run-scenario.ts";
import type { Figure, Scenario, Table } from "../scenario.ts";
import { median } from "../statistics.ts";
import { chartsOf, draw } from "./charts.ts";
import { formatFigure, formatNumber } from "./format.ts";
import type { Result, Results } from "./results.ts";
import { formatMarkdown, markdownTable, rowsOf } from "./tables.ts";

/** The directory of the published results. Their report is a page of the manual. */
export const RECORDED = join(ROOT, "bench/results/recorded");

/** The order of the scenario groups in the report. Any other group comes last. */
const GROUPS = ["sdk", "ghz", "server", "store", "fleet", "durability", "compare", "long"];

interface Section {
  readonly name: string;
  readonly scenario: Scenario;
  readonly result: Result;
}

/** Returns the path of the report for a directory of results. */
export function reportPath(folder: string): string {
  return resolve(folder) === RECORDED
    ? relative(".", join(ROOT, "docs/reference/benchmark-results.md"))
    : join(folder, "README.md");
}

/** Writes the report for a directory of results, and replaces the plots in that directory. */
export async function writeReport(folder: string, results: Results): Promise<void> {
  rmSync(join(folder, "plots"), { recursive: true, force: true });
  mkdirSync(join(folder, "plots"));
  for (const section of await sectionsOf(results)) {
    for (const { path, chart } of plotsOf(section)) {
      writeFileSync(join(folder, path), await draw(chart));
    }
  }
  writeFileSync(reportPath(folder), await renderReport(folder, results));
}

/** Returns the Markdown text of the report for a directory of results. */
export async function renderReport(folder: string, results: Results): Promise<string> {
  const page = dirname(reportPath(folder));
  const sections = (await sectionsOf(results)).filter(
    ({ scenario }) => scenario.tables !== undefined || resolve(folder) !== RECORDED,
  );
  const settings = new Set(sections.map(({ result }) => settingOf(result)));
  const manual = relative(page, join(ROOT, "docs"));
  const blocks = [
    "# Benchmark results",
    `\`npm run bench\` generates this page from [the saved results](${relative(page, join(folder, "results.json"))}), which also contain the secondary figures, the project's targets and the commit of each run. [Performance](${manual}/performance.md) explains what the results mean, and [the capacity model](${manual}/reference/capacity-model.md#unit-costs) has the CPU and memory costs of calls, idle clients and cached sessions.`,
    ...(settings.size === 1 ? [`All scenarios ran ${[...settings].join()}.`] : []),
    "The authority, Redis and the load generator share one machine. Unless a scenario says otherwise, there is no TLS, Redis persistence or Redis replica.",
    `Each figure is the median of the scenario's rounds, and parentheses give the lowest and highest round. A ratio (×) is computed within each round, so it can differ from the ratio of two medians. L is the [staleness bound](${manual}/guide/how-it-works.md#how-a-cache-stays-correct). [Benchmarking](${manual}/internals/benchmarking.md#method) describes the setup and the two load generators: ghz, and a lean generator that sends prepared bytes and decodes nothing.`,
    ...sections
      .filter(({ result }) => result.failure !== undefined)
      .map(({ name }) => `**The latest run of \`${name}\` failed.**`),
    ...sections.flatMap((section) => [
      `## ${section.scenario.title}`,
      ...describe(section, settings.size > 1),
      ...(section.scenario.tables ?? []).flatMap((table) =>
        figureTable(table, section.result.figures),
      ),
      ...otherFigures(section),
      ...plotsOf(section).map(
        ({ path, chart }) => `![${chart.title.text}](${relative(page, join(folder, path))})`,
      ),
    ]),
  ];
  return await formatMarkdown(blocks.join("\n\n"));
}

/** Pairs each result with its scenario. Results of a scenario that was deleted are left out. */
async function sectionsOf(results: Results): Promise<Section[]> {
  function rank(name: string): number {
    const index = GROUPS.findIndex((group) => name.startsWith(`${group}/`));
    return index === -1 ? GROUPS.length : index;
  }
  const sections: Section[] = [];
  for (const name of findScenarios([]).sort((a, b) => rank(a) - rank(b))) {
    const result = results[name];
    if (result !== undefined) sections.push({ name, scenario: await loadScenario(name), result });
  }
  return sections;
}

function plotsOf({ name, scenario, result }: Section) {
  return chartsOf(scenario.tables ?? [], result).map((chart, index) => ({
    chart,
    path: `plots/${name.replace("/", "-")}-${index + 1}.svg`,
  }));
}

function settingOf({ date, machine }: Result): string {
  return `on ${date.slice(0, 10)}, on ${machine}`;
}

function describe({ name, scenario, result }: Section, hasOwnSetting: boolean): string[] {
  const { args, failure, mode, notes = [], violations = [] } = result;
  return [
    `**${scenario.question}**`,
    `Command: \`npm run bench -- ${args === undefined ? name : `${name} ${args}`}\`${hasOwnSetting ? `, run ${settingOf(result)}` : ""}`,
    ...(mode === "full" ? [] : [`This was a ${mode} run, so its figures are not representative.`]),
    ...(failure === undefined
      ? []
      : [
          "The latest run failed with this error. Any figures below are from an earlier run.",
          failure.replaceAll(/^/gm, "    "),
        ]),
    ...violations.map((violation) => `**Failed check:** ${violation}`),
    ...notes,
  ];
}

function figureTable(table: Table, figures: readonly Figure[]): string[] {
  const rows = rowsOf(table, figures).map(({ label, cells }) => [label, ...cells.map(formatCell)]);
  const head = [table.heading, ...Object.keys(table.columns)];
  return rows.length === 0 ? [] : [markdownTable(head, rows)];
}

function formatCell(figure: Figure | undefined): string {
  if (figure === undefined) return "–";
  if (figure.text !== undefined) return figure.text;
  // The median of a success rate can hide a round in which nearly every call failed.
  if (figure.unit === "%" || figure.unit === "×") return formatFigure(figure);
  const value = formatNumber(median(figure.samples));
  // The heading of a column of rates already says "per second".
  return figure.unit.endsWith("/s") ? value : `${value} ${figure.unit}`;
}

/**
 * Lists the figures with a target that no table shows, even under another name. The targets
 * concern developers, who see them in the terminal.
 */
function otherFigures({ scenario: { tables }, result: { figures } }: Section): string[] {
  function identity({ name, samples }: Figure): string {
    return samples.length > 1 ? samples.join() : name;
  }
  const cells = tables?.flatMap((table) => rowsOf(table, figures)).flatMap((row) => row.cells);
  const shown = new Set(cells?.map((cell) => cell && identity(cell)));
  const rows = figures
    .filter(({ target }) => !tables || target !== undefined)
    .filter((figure) => !shown.has(identity(figure)))
    .map((figure) => [figure.name, formatFigure(figure)]);
  return rows.length === 0 ? [] : [markdownTable(["Figure", "Result"], rows)];
}
