// ESLint enforces the import table in scripts/import-rules.mjs. These tests check that the table is
// complete and acyclic.

import { existsSync } from "node:fs";
import { dirname, join, relative } from "node:path";

import ts from "typescript";
import { describe, expect, it } from "vitest";

import { ALLOWED_IMPORTS } from "../../scripts/import-rules.mjs";
import { filesUnder } from "../kit/docs/files.ts";
import { ROOT } from "../kit/process/child.ts";

type Workspace = keyof typeof ALLOWED_IMPORTS;

const WORKSPACES: readonly Workspace[] = ["server", "client"];

describe.each(WORKSPACES)("the source of the %s", (workspace) => {
  const root = `${workspace}/src`;
  const files = filesUnder(root, ".ts");
  const rows = Object.entries(ALLOWED_IMPORTS[workspace]);

  it("has one row in the import rules for each directory", () => {
    const folders = new Set(files.map(({ path }) => folderOf(path)));

    expect(rows.map(([folder]) => folder).sort()).toEqual([...folders].sort());
  });

  it("allows imports only from earlier rows, so there is no cycle", () => {
    const upward = rows.flatMap(([folder, allowed], index) => {
      const above = rows.slice(0, index).map(([name]) => name);
      return allowed.filter((name) => !above.includes(name)).map((name) => `${folder} → ${name}`);
    });

    expect(upward).toEqual([]);
  });

  it("keeps the rows of a top-level directory together, so those have no cycle either", () => {
    const layers = rows
      .map(([folder]) => folder.split("/")[0])
      .filter((layer, index, all) => layer !== all[index - 1]);

    expect(layers).toEqual([...new Set(layers)]);
  });

  it("has no import that the table does not allow", () => {
    const edges = rows.flatMap(([folder, allowed]) => allowed.map((name) => `${folder} → ${name}`));

    expect(files.flatMap(importsOf).filter((edge) => !edges.includes(edge))).toEqual([]);
  });

  // TypeScript and Vitest also accept `.js`, but Node then cannot run the source.
  it("names the real file in each import, except in the console's page", () => {
    const missing = files
      .filter(({ path }) => folderOf(path) !== "console/page")
      .flatMap(({ path, text }) =>
        relativeImports(text).map((specifier) => join(dirname(path), specifier)),
      )
      .filter((path) => !existsSync(join(ROOT, path)));

    expect(missing).toEqual([]);
  });

  /** A file's imports from other directories. */
  function importsOf({ path, text }: { readonly path: string; readonly text: string }): string[] {
    return relativeImports(text)
      .map((specifier) => folderOf(join(dirname(path), specifier)))
      .filter((folder) => folder !== folderOf(path) && !folder.startsWith(".."))
      .map((folder) => `${folderOf(path)} → ${folder}`);
  }

  /** The folder of a file as the table names it. */
  function folderOf(path: string): string {
    const folder = relative(root, dirname(path));
    return folder === "" ? "." : folder;
  }
});

function relativeImports(text: string): string[] {
  const specifiers = ts.preProcessFile(text).importedFiles.map(({ fileName }) => fileName);
  return specifiers.filter((specifier) => specifier.startsWith("."));
}
