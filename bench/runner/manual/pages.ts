import { readFileSync, writeFileSync } from "node:fs";

import { ROOT } from "../../../test/kit/process/child.ts";
import type { Results } from "../report/results.ts";
import { formatMarkdown } from "../report/tables.ts";
import { capacityTables, sizesTable } from "./capacity/tables.ts";
import { headlineTables } from "./headline.ts";

export const CAPACITY_PAGE = "docs/reference/capacity-model.md";

/** For each hand-written page with measured figures, the generator of its blocks by marker name. */
const GENERATORS: Record<string, (results: Results) => Readonly<Record<string, string>>> = {
  "README.md": headlineTables,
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
