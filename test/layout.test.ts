// The layout as a test: each folder of the source has a row in the table of arrows, the table
// tells the truth, and no folder or file grows until nobody finds anything in it.

import { dirname, join, normalize, relative } from "node:path";

import { describe, expect, it } from "vitest";

import { ARROWS } from "../scripts/arrows.mjs";
import { filesUnder } from "./support/files.js";

type Workspace = keyof typeof ARROWS;

const WORKSPACES: readonly Workspace[] = ["server", "client"];

const FILES_MAX = 16;
/** Folders with a file for each operation, of the store, the session service or the operator: one stem, one file. */
const OPERATIONS_MAX = 25;
const OPERATION_FOLDERS = [
  "store/commands",
  "store/memory",
  "store/redis",
  "rpc/session",
  "cli/operator",
];
const LINES_MAX = 350;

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

  it("imports along each arrow that the table has, and along no other", () => {
    const drawn = rows.flatMap(([folder, allowed]) => allowed.map((name) => `${folder} → ${name}`));

    expect([...new Set(files.flatMap(arrowsOf))].sort()).toEqual(drawn.sort());
  });

  it("has folders in which a file is found at a glance", () => {
    const crowded = rows
      .map(([folder]) => folder)
      .filter((folder) => {
        const max = OPERATION_FOLDERS.includes(folder) ? OPERATIONS_MAX : FILES_MAX;
        return files.filter(({ path }) => folderOf(path) === folder).length > max;
      });

    expect(crowded).toEqual([]);
  });

  it("has no file that is too long to read at once, unless its head says why", () => {
    const long = files
      .filter(({ text }) => text.split("\n").length > LINES_MAX)
      .filter(({ text }) => !/^ \* .*longer than other files because/m.test(text));

    expect(long.map(({ path }) => path)).toEqual([]);
  });

  /** The arrows that a file's imports draw. */
  function arrowsOf({ path, text }: { readonly path: string; readonly text: string }): string[] {
    return [...text.matchAll(/\b(?:from|import\(?)\s*"(\.[^"]+)"/g)]
      .map(([, specifier]) => folderOf(normalize(join(dirname(path), String(specifier)))))
      .filter((folder) => folder !== folderOf(path) && !folder.startsWith(".."))
      .map((folder) => `${folderOf(path)} → ${folder}`);
  }

  /** The folder of a file as the table names it. */
  function folderOf(path: string): string {
    const folder = relative(root, dirname(path));
    return folder === "" ? "." : folder;
  }
});
