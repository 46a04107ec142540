import { readFileSync, writeFileSync } from "node:fs";

import { ROOT } from "../../../test/kit/process/child.js";
import { formatFigure, formatNumber, formatVerdict } from "../report/format.js";
import { mediansOf, type Results } from "../report/results.js";
import { formatMarkdown, markdownTable } from "../report/tables.js";
import { capacityTables, sizesTable } from "./capacity/tables.js";

export const CAPACITY_PAGE = "docs/reference/capacity-model.md";

/** For each hand-written page with measured figures, the generator of its blocks by marker name. */
const GENERATORS: Record<string, (results: Results) => Readonly<Record<string, string>>> = {
  "README.md": (results) => ({ headline: headlineTable(results) }),
  "docs/internals/benchmarking.md": (results) => ({ missed: missedTargets(results) }),
  "docs/operations/capacity.md": (results) => ({ sizes: sizesTable(results) }),
  [CAPACITY_PAGE]: capacityTables,
};

export const PAGES = Object.keys(GENERATORS);

const BLOCK = /(?<=<!-- measured: ([a-z]+) -->\n)[\s\S]*?(?=<!-- \/measured -->)/g;

/** Returns the text of a page, with its `<!-- measured: name -->` blocks filled from `results`. */
export async function renderPage(page: string, results: Results): Promise<string> {
  const blocks = GENERATORS[page]?.(results) ?? {};
  const text = readFileSync(ROOT + page, "utf8").replaceAll(BLOCK, (_old, name: string) => {
    const block = blocks[name];
    if (block === undefined)
      throw new Error(
        `${page} has a marker for the unknown table "${name}". Valid tables: ${Object.keys(blocks).join(", ")}`,
      );
    return `\n${block}\n\n`;
  });
  return await formatMarkdown(text);
}

export async function writePage(page: string, results: Results): Promise<void> {
  writeFileSync(ROOT + page, await renderPage(page, results));
  console.log(`Wrote ${page}`);
}

function headlineTable(results: Results): string {
  const machines = new Set<string | undefined>();
  function figure(scenario: string, name: string): string {
    machines.add(results[scenario]?.machine);
    return formatNumber(mediansOf(results, scenario)(name));
  }
  const delays = ["p50", "p99"].map(
    (p) => `${figure("fleet/fan-out", `SDKs, 1000: last, ${p}`)} ms (${p})`,
  );
  const rows = [
    [
      "Validations from the cache, in one process",
      `${figure("sdk/cached", "validate")} per second`,
    ],
    ["Time for a revocation to reach all of 1,000 SDK clients", delays.join(", ")],
    ...[
      ["reads", "Pages that read the session"],
      ["reads", "The same with V8's dictionary mode on both sides", " in dictionary mode"],
      ["moved-reads", "Pages that read a session which moved from the old store"],
      ["changes", "Pages that change one key"],
      ["logins", "Logins"],
    ].map(([part = "", label = "", mode = ""]) => [
      label,
      `${figure("sdk/replacement", `Rate of ${part} with the replacement${mode}, relative to express-session${mode}`)} × express-session's rate`,
    ]),
  ];
  return `${markdownTable(["Measurement", "Result"], rows)}\n\nMeasured on ${[...machines].join("; ")}.`;
}

function missedTargets(results: Results): string {
  const rows = Object.values(results)
    .flatMap(({ figures }) => figures)
    .flatMap((figure) => {
      const [target = "", verdict] = formatVerdict(figure).split(": ");
      return verdict === "NOT REACHED" ? [[figure.name, formatFigure(figure), target]] : [];
    });
  return rows.length === 0 ? "None." : markdownTable(["Figure", "Result", "Target"], rows);
}
