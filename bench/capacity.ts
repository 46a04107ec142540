// `npm run bench:capacity -- [folder of results]` writes the tables of docs/operations/capacity.md.

import { readFileSync, writeFileSync } from "node:fs";

import { format, resolveConfig } from "prettier";

import { ROOT } from "../test/kit/process/child.js";
import { runCommand } from "./runner/command.js";
import { capacityTables } from "./runner/manual/capacity/tables.js";
import { readResults } from "./runner/report/results.js";

const PAGE = "docs/operations/capacity.md";
const TABLE = /(?<=<!-- measured: ([a-z]+) -->\n)[\s\S]*?(?=<!-- \/measured -->)/g;

await runCommand(async () => {
  const tables = capacityTables(readResults(process.argv[2] ?? "bench/results/full"));
  const text = readFileSync(ROOT + PAGE, "utf8").replaceAll(TABLE, (_old, name: string) => {
    const table = tables[name];
    if (table === undefined)
      throw new Error(
        `${PAGE} has a marker for the unknown table "${name}". Valid tables: ${Object.keys(tables).join(", ")}`,
      );
    return `\n${table}\n\n`;
  });
  const style = { ...(await resolveConfig(ROOT + PAGE)), parser: "markdown" };
  writeFileSync(ROOT + PAGE, await format(text, style));
  console.log(`Wrote ${PAGE}`);
  return true;
});
