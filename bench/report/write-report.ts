import { mkdirSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";

import { chartsOf, draw } from "./charts.js";
import { formatFigure, formatNumber, formatVerdict } from "./format.js";
import type { Result, Results } from "./results.js";

const ROWS = "a b c d e f g h i j k l m n".split(" ");

/** Writes a folder's `README.md` and `plots/` from its results. */
export async function writeReport(folder: string, results: Results): Promise<void> {
  rmSync(join(folder, "plots"), { recursive: true, force: true });
  mkdirSync(join(folder, "plots"));
  const entries = Object.entries(results);
  const blocks = [
    "# Benchmark results",
    "Written by `npm run bench` from [results.json](results.json). Each figure is the median of its rounds, with the least and the most.",
    ...entries
      .filter(([, { failure }]) => failure !== undefined)
      .map(([name]) => `**The latest run of ${linkTo(name)} failed.**`),
    table(["Row", "Figure", "Measured", "Target", "Scenario"], targetRows(results)),
  ];
  for (const [name, result] of entries) {
    blocks.push(`## ${name}`, ...describe(result));
    for (const [index, chart] of chartsOf(result).entries()) {
      const path = `plots/${name.replace("/", "-")}-${index + 1}.svg`;
      writeFileSync(join(folder, path), await draw(chart));
      blocks.push(`![${chart.title}](${path})`);
    }
    const rows = result.figures.map((each) => [
      each.name,
      formatFigure(each),
      `${each.samples.length}`,
    ]);
    if (rows.length > 0) blocks.push(table(["Figure", "Measured", "Rounds"], rows));
  }
  writeFileSync(join(folder, "README.md"), `${blocks.join("\n\n")}\n`);
}

function targetRows(results: Results): string[][] {
  const measured = Object.entries(results).flatMap(([name, { figures, mode }]) =>
    figures
      .filter(({ target }) => target !== undefined)
      .map((figure) => {
        const verdict = mode === "full" ? formatVerdict(figure) : `not judged: a ${mode} run`;
        return [figure.target?.row ?? "", figure.name, formatFigure(figure), verdict, linkTo(name)];
      }),
  );
  return [
    ...ROWS.flatMap((letter) => {
      const rows = measured.filter(([row]) => row === letter);
      return rows.length > 0 ? rows : [[letter, "", "not measured", "", ""]];
    }),
    ...measured.filter(([row = ""]) => !ROWS.includes(row)),
  ];
}

function describe(result: Result): string[] {
  const {
    question,
    failure,
    notes = [],
    mode,
    seconds,
    date,
    commit,
    machine,
    loadAverage,
  } = result;
  return [
    question,
    ...(failure === undefined
      ? []
      : [
          "The latest run failed. Any figures are of the one before.",
          failure.replaceAll(/^/gm, "    "),
        ]),
    ...notes,
    `A ${mode} run of ${seconds} s on ${date.slice(0, 10)}, at commit ${commit}. ${machine}; load average before it ${formatNumber(loadAverage)}.`,
  ];
}

function linkTo(name: string): string {
  return `[${name}](#${name.replace("/", "")})`;
}

function table(head: readonly string[], rows: readonly (readonly string[])[]): string {
  return [head, head.map(() => "---"), ...rows]
    .map((cells) => `| ${cells.join(" | ")} |`)
    .join("\n");
}
