import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";

import { TABLES } from "./document-tables.ts";
import { formatText } from "./format-text.ts";
import { ROOT } from "./run-tool.ts";

/** The documents with tables that the code gives. `npm run generate` writes them. */
export const DOCUMENTS = [
  "docs/sdk/validation.md",
  "docs/operations/access.md",
  "docs/operations/firewall.md",
  ...["cli", "configuration", "grpc", "limits", "metrics"].map(
    (name) => `docs/reference/${name}.md`,
  ),
];

const GENERATED = /(?<=<!-- generated: ([a-z]+) -->\n)[\s\S]*?(?=<!-- \/generated -->)/g;

/** Reads a document and returns it with its tables as the code gives them now. */
export async function renderDocument(path: string): Promise<string> {
  const text = readFileSync(join(ROOT, path), "utf8").replaceAll(
    GENERATED,
    (_table, name: string) => `\n${tableOf(name, path)}\n\n`,
  );
  return await formatText(path, text);
}

/** Writes the tables of every document. */
export async function writeDocuments(): Promise<void> {
  for (const path of DOCUMENTS) {
    writeFileSync(join(ROOT, path), await renderDocument(path));
  }
}

function tableOf(name: string, path: string): string {
  const table = TABLES.get(name);
  if (table === undefined) throw new Error(`${path} asks for a table ${name}, which nothing makes`);
  return table();
}
