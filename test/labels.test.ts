// The labels of the documents, and where they are cited. A label that leads nowhere sends whoever
// looks for it through the whole repository.

import { existsSync } from "node:fs";
import { join } from "node:path";

import { describe, expect, it } from "vitest";

import { ROOT } from "../fixtures/child.js";
import { filesUnder, type SourceFile } from "./support/files.js";
import {
  citationsIn,
  definitionsIn,
  HOMES,
  leadingElsewhere,
  lost,
  misplaced,
  PAGES,
  pathsIn,
} from "./support/labels.js";

const FOLDERS = ["bench", "client", "demo", "proto", "scripts", "server", "test"];
const ENDINGS = [".ts", ".mjs", ".lua", ".proto", ".md", ".json", ".txt", ".py"];
const ROOT_FILES = filesUnder(".", ".md", "eslint.config.js", "docker-compose.yml");
/** They hold labels that are wrong on purpose. */
const OF_THIS_TEST = ["test/labels.test.ts", "test/support/labels.ts"];

const FILES = [
  ...FOLDERS.flatMap((folder) => filesUnder(folder, ...ENDINGS)),
  ...ROOT_FILES.filter(({ path }) => !path.includes("/")),
].filter(({ path }) => !OF_THIS_TEST.includes(path));
/** All but the changelog, which speaks of the past in the words of then. */
const PRESENT = FILES.filter(({ path }) => path !== "CHANGELOG.md");
const DOCUMENTS = FILES.filter(({ path }) => path.endsWith(".md"));
const DEFINITIONS = DOCUMENTS.flatMap(definitionsIn);
const DEFINED = new Set(DEFINITIONS.map(({ label }) => label));

describe("a label", () => {
  it("leads to its definition, wherever it stands", () => {
    expect(lost(PRESENT, DEFINED)).toEqual([]);
  });

  it("that is misspelt where it is defined is not defined", () => {
    const texts = ["### S-7 · One digit", "| S07 | No dash |", "- **I07** A zero", "### Of S-07"];

    expect(texts.flatMap((text) => definitionsIn({ path: "SECURITY.md", text }))).toEqual([]);
  });

  it("is defined once, in the document of its family", () => {
    expect(misplaced(DEFINITIONS)).toEqual([]);
    for (const family of Object.values(HOMES).flat()) {
      expect(DEFINED).toContainEqual(expect.stringMatching(new RegExp(`^${family}\\d+$`)));
    }
  });

  it.each([
    ["a number that nobody has", "S-99"],
    ["a number without its zero", "S-7"],
    ["a digit too many", "P-070"],
    ["a letter for a digit", "S-2G"],
    ["no dash", "S26"],
    ["no dash, at the end of a sentence", "INC10."],
    ["a dash that does not belong there", "I-10"],
    ["another dash", "F_17"],
    ["small letters", "inc-10"],
    ["a family that is none", "Q-07"],
    ["an invariant that is not there", "I14"],
  ])("that is misspelt leads nowhere: %s", (_, label) => {
    const known = new Set(["S-07", "S-26", "P-07", "INC-10", "F-17", "I10"]);

    expect(lost([source(`It holds (${label}).`)], known)).toEqual([
      `planted.ts:1: ${label.replace(/\W$/, "")}`,
    ]);
    expect(lost([source([...known, "SHA-256"].join(", "))], known)).toEqual([]);
  });

  it.each([
    ["twice", "SECURITY.md", "### S-07 · One\n\n| S-07 | another |"],
    ["in another family's document", "test/FAULTS.md", "- **S-07** A requirement."],
    ["beside one that sounds the same", "SECURITY.md", "- **S-07** One.\n- **S-007** Another."],
  ])("that is defined %s is found", (_, path, text) => {
    expect(misplaced(definitionsIn({ path, text }))).toHaveLength(1);
  });
});

describe("a reference", () => {
  it("leads to a document of this repository", () => {
    expect(leadingElsewhere(PRESENT)).toEqual([]);
  });

  it.each([
    "FAULTS row 17",
    "(row 17)",
    "rows 8 and 14",
    "DESIGN §7",
    "DESIGN.md",
    "STYLE.md",
    "(§4)",
  ])("to what is not here is found: %s", (reference) => {
    expect(leadingElsewhere([source(`It is so by ${reference}.`)])).toHaveLength(1);
  });
});

describe("a document", () => {
  const MORE = ["CONTRIBUTING.md", "test/TRACK-RECORD.md", "test/FEATURES.md"];
  const LAW = DOCUMENTS.filter(({ path }) => path in HOMES || MORE.includes(path));
  const TEXTS = new Map(FILES.map(({ path, text }) => [path, text]));

  it("names tests that are there, by the beginning of their titles", () => {
    const cited = LAW.flatMap(citationsIn);

    expect(cited.length).toBeGreaterThan(100);
    expect(cited.filter(({ file, title }) => TEXTS.get(file)?.includes(title) !== true)).toEqual(
      [],
    );
  });

  it("names, for each fault of the matrix, the pages that play it", () => {
    const faults = TEXTS.get("test/FAULTS.md")?.split("\n") ?? [];
    const unnamed = FILES.filter(({ path }) => path.startsWith(PAGES)).flatMap(({ path, text }) =>
      (/^# Faults: (.*)$/m.exec(text)?.[1]?.match(/F-\d+/g) ?? [])
        .filter((label) => !faults.some((row) => isRowOf(row, label, path)))
        .map((label) => `${label}: ${path}`),
    );

    expect(unnamed).toEqual([]);
  });

  it("names files and folders that are there", () => {
    const missing = LAW.flatMap((document) =>
      pathsIn(document)
        .filter((path) => !existsSync(join(ROOT, path)))
        .map((path) => `${document.path}: ${path}`),
    );

    expect(missing).toEqual([]);
  });
});

function isRowOf(row: string, label: string, path: string): boolean {
  return row.startsWith(`| ${label} |`) && row.includes(`\`${path.replace("test/", "")}\``);
}

function source(text: string): SourceFile {
  return { path: "planted.ts", text };
}
