import { readFileSync } from "node:fs";
import { join } from "node:path";

import { describe, expect, it } from "vitest";

import { ROOT } from "../fixtures/child.js";
import { TABLES } from "../scripts/document-tables.js";
import { DOCUMENTS, renderDocument } from "../scripts/documents.js";
import { readFixedLimits } from "../scripts/fixed-limits.js";
import { filesUnder } from "./support/files.js";

describe("the tables of the documents", () => {
  it.each(DOCUMENTS)(
    "%s has those that the code gives (npm run generate writes them)",
    async (path) => {
      expect(readFileSync(join(ROOT, path), "utf8")).toBe(await renderDocument(path));
    },
  );

  it("have every bound that is no setting, each with its reason", () => {
    const listed = readFixedLimits();
    const told = new Set(listed.map(({ name, file }) => `server/src/${file}: ${name}`));
    const declared = filesUnder("server/src", ".ts").flatMap(({ path, text }) =>
      [...text.matchAll(/\b(?:const|readonly) #?([A-Z][A-Z0-9_]*_MAX(?:_[A-Z]+)*)\b/g)].map(
        ([, name]) => `${path}: ${String(name)}`,
      ),
    );

    expect(declared.length).toBeGreaterThan(50);
    expect(declared.filter((bound) => !told.has(bound))).toEqual([]);
    expect(listed.filter(({ reason }) => reason === "")).toEqual([]);
  });

  it("have the bounds of the scripts too: each is the same in both languages", () => {
    const told = new Set(readFixedLimits().map(({ name, value }) => `${name} = ${value}`));
    const bounds = filesUnder("server/lua", ".lua").flatMap(({ text }) =>
      [...text.matchAll(/^local ([A-Z_]+_MAX = \d+)$/gm)].map(([, bound]) => String(bound)),
    );

    expect(bounds.length).toBeGreaterThan(5);
    expect(bounds.filter((bound) => !told.has(bound))).toEqual([]);
  });

  it("each stand in one document", () => {
    const shown = DOCUMENTS.flatMap((path) =>
      [...readFileSync(join(ROOT, path), "utf8").matchAll(/^<!-- generated: ([a-z]+) -->$/gm)].map(
        ([, name]) => name,
      ),
    );

    expect(shown.sort()).toEqual([...TABLES.keys()].sort());
  });
});
