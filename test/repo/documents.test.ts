import { readFileSync } from "node:fs";
import { join } from "node:path";

import ts from "typescript";
import { describe, expect, it } from "vitest";

import { TABLES } from "../../scripts/document-tables.ts";
import { DOCUMENTS, renderDocument } from "../../scripts/documents.ts";
import { filesUnder } from "../kit/docs/files.ts";
import { ROOT } from "../kit/process/child.ts";

describe("the generated documentation tables", () => {
  it.each(DOCUMENTS)("are up to date in %s (npm run generate writes them)", async (path) => {
    expect(readFileSync(join(ROOT, path), "utf8")).toBe(await renderDocument(path));
  });

  it("each appear in exactly one document", () => {
    const shown = DOCUMENTS.flatMap((path) =>
      [...readFileSync(join(ROOT, path), "utf8").matchAll(/^<!-- generated: ([a-z]+) -->$/gm)].map(
        ([, name]) => name,
      ),
    );

    expect(shown.sort()).toEqual([...TABLES.keys()].sort());
  });
});

it("the manual names every environment variable and metric in the server's code", () => {
  const pattern = /\bCOATCHECK_[A-Z_]*[A-Z]\b|(?<=["'`])coatcheck_[a-z0-9_]+(?=["'`])/g;
  const printer = ts.createPrinter({ removeComments: true });
  const names = filesUnder("server/src", ".ts").flatMap(
    ({ path, text }) =>
      printer.printFile(ts.createSourceFile(path, text, ts.ScriptTarget.Latest)).match(pattern) ??
      [],
  );
  const documents = filesUnder("docs", ".md");

  expect(names).not.toEqual([]);
  expect(names.filter((name) => !documents.some(({ text }) => text.includes(`\`${name}`)))).toEqual(
    [],
  );
});
