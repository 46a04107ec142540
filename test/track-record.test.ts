// The rows of the track record. That the tests they name are there is checked with the labels.

import { readFileSync } from "node:fs";
import { join } from "node:path";

import { describe, expect, it } from "vitest";

import { ROOT } from "../fixtures/child.js";
import { filesUnder } from "./support/files.js";

/** The cells of a row. A clone in CI may have no history, so a commit only has to look like one. */
const CELLS = {
  date: /^\d{4}-\d\d-\d\d$/,
  kind: /^[a-z ]+$/,
  fault: /^[A-Z`].+\.$/,
  label: /^(?:R|I|S-)\d+$/,
  foundBy: /^[a-z ]+$/,
  test: /^`[\w/.-]+\.ts` ".+"$|^`protocol\/pages\/[\w/-]+\.txt`$/,
  mutant: /^.+$/,
  commits: /^[\da-f]{7,40}(?:, [\da-f]{7,40})*$/,
};
const COLUMNS = Object.keys(CELLS);

/** Every row with a digit in its first cell, so that a misspelt date is found too. */
const ROWS = read("test/TRACK-RECORD.md")
  .split("\n")
  .filter((line) => /^\| [^|]*\d/.test(line))
  .map((line) => line.slice(2, -2).split(" | "));

function read(path: string): string {
  return readFileSync(join(ROOT, path), "utf8");
}

function column(name: keyof typeof CELLS): string[] {
  return ROWS.map((row) => row[COLUMNS.indexOf(name)] ?? "");
}

describe("the track record", () => {
  it.each(Object.entries(CELLS))("has a %s for each fault", (name, pattern) => {
    expect(ROWS.length).toBeGreaterThan(50);
    expect(ROWS.filter(({ length }) => length !== COLUMNS.length)).toEqual([]);
    expect(column(name as keyof typeof CELLS).filter((cell) => !pattern.test(cell))).toEqual([]);
  });

  it("names a mutant that brings each fault back", () => {
    const mutants = filesUnder("test/mutants", ".json")
      .map(({ text }) => text)
      .join("\n");

    expect(column("mutant").filter((name) => !mutants.includes(`"name": "${name}"`))).toEqual([]);
  });

  it("has the newest first", () => {
    expect(column("date")).toEqual(column("date").toSorted().toReversed());
  });

  it("is counted in the README, kind by kind", () => {
    const [, section = ""] = read("README.md").split("\n## What was wrong so far\n");
    const counted = [...section.matchAll(/^\| ([a-z ]+?) +\| [^|]+\| (\d+) +\|$/gm)].flatMap(
      ([, kind = "", count]) => Array<string>(Number(count)).fill(kind),
    );

    expect(counted.toSorted()).toEqual(column("kind").toSorted());
  });
});
