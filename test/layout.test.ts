// ESLint enforces the import table in scripts/arrows.mjs. These tests check that the table is
// complete and acyclic.

import { dirname, join, relative } from "node:path";

import ts from "typescript";
import { describe, expect, it } from "vitest";

import { ARROWS } from "../scripts/arrows.mjs";
import { filesUnder } from "./support/files.js";

type Workspace = keyof typeof ARROWS;

const WORKSPACES: readonly Workspace[] = ["server", "client"];

describe.each(WORKSPACES)("the source of the %s", (workspace) => {
  const root = `${workspace}/src`;
  const files = filesUnder(root, ".ts");
  const rows = Object.entries(ARROWS[workspace]);

  it("has a row in the table of arrows for each folder, and a folder for each row", () => {
    const folders = new Set(files.map(({ path }) => folderOf(path)));

    expect(rows.map(([folder]) => folder).sort()).toEqual([...folders].sort());
  });

  it("has rows that name rows above them alone, so no arrow leads up and there is no circle", () => {
    const upward = rows.flatMap(([folder, allowed], index) => {
      const above = rows.slice(0, index).map(([name]) => name);
      return allowed.filter((name) => !above.includes(name)).map((name) => `${folder} → ${name}`);
    });

    expect(upward).toEqual([]);
  });

  it("has no import that the table does not allow", () => {
    const drawn = rows.flatMap(([folder, allowed]) => allowed.map((name) => `${folder} → ${name}`));

    expect(files.flatMap(arrowsOf).filter((arrow) => !drawn.includes(arrow))).toEqual([]);
  });

  /** The arrows that a file's imports draw. */
  function arrowsOf({ path, text }: { readonly path: string; readonly text: string }): string[] {
    return ts
      .preProcessFile(text)
      .importedFiles.filter(({ fileName }) => fileName.startsWith("."))
      .map(({ fileName }) => folderOf(join(dirname(path), fileName)))
      .filter((folder) => folder !== folderOf(path) && !folder.startsWith(".."))
      .map((folder) => `${folderOf(path)} → ${folder}`);
  }

  /** The folder of a file as the table names it. */
  function folderOf(path: string): string {
    const folder = relative(root, dirname(path));
    return folder === "" ? "." : folder;
  }
});
