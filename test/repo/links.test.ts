import { existsSync, readFileSync } from "node:fs";
import { dirname, join, normalize } from "node:path";

import { describe, expect, it } from "vitest";

import { filesUnder, type SourceFile } from "../kit/docs/files.ts";
import { ROOT } from "../kit/process/child.ts";

const MARKDOWN = filesUnder(".", ".md");

/** The documents whose paths in backticks must exist. */
const CITING = /^(?:SECURITY\.md|CONTRIBUTING\.md|docs\/(?:protocol|security|internals)\/)/;
const PATH =
  /(?<=`)(?:(?:client|server|proto|test|demo|bench|scripts|examples|api|store|guarantee|unit)\/[\w./-]+|\w[\w./-]*\.(?:test\.ts|txt))(?=`)/g;
/** The directories that a cited path may be relative to. */
const BASES = [".", "test", "server/src", "test/guarantee/protocol/scenarios"];

/** The label of a requirement, threat, incident, fault, benchmark or protocol rule, such as S-26. */
const LABEL = /(?<![\w-])(?:INC|[STFJBP])-\d+\b(?<!P-256)/g;
/** A label is defined at the start of a heading, a table row or a list item. */
const DEFINITION = new RegExp(String.raw`(?<=^(?:#+ |\| \**|- \*\*))${LABEL.source}`, "gm");

describe("the documents", () => {
  it("link to files and headings that exist", () => {
    expect(MARKDOWN.flatMap(brokenLinks)).toEqual([]);
  });

  it("cite paths that exist", () => {
    const cited = MARKDOWN.filter(({ path }) => CITING.test(path)).flatMap(matchesOf(PATH));

    expect(cited).not.toEqual([]);
    expect(
      cited.filter(({ match }) => !BASES.some((base) => existsSync(join(ROOT, base, match)))),
    ).toEqual([]);
  });

  it("cite labels that are defined", () => {
    const defined = new Set(MARKDOWN.flatMap(({ text }) => text.match(DEFINITION) ?? []));
    const cited = MARKDOWN.flatMap(matchesOf(LABEL));

    expect(cited.filter(({ match }) => !defined.has(match))).toEqual([]);
  });
});

describe("the links into the manual", () => {
  it("resolve in the messages, alerts, sample files and comments of the packages", () => {
    const links = ["server", "client", "proto", "deploy"]
      .flatMap((folder) => filesUnder(folder, ""))
      .filter(({ path }) => !path.endsWith(".md"))
      .flatMap(matchesOf(/(?<![\w/])docs\/[\w/-]+\.md(?:#[\w-]+)?/g));

    expect(links).not.toEqual([]);
    expect(links.filter(({ match }) => !resolves(".", match))).toEqual([]);
  });

  it("still resolve if a released package contains them", () => {
    const links = readFileSync(join(ROOT, "test/repo/released-links.txt"), "utf8")
      .split("\n")
      .filter((line) => line.startsWith("docs/"));

    expect(links).not.toEqual([]);
    expect(links.filter((link) => !resolves(".", link))).toEqual([]);
  });
});

function matchesOf(pattern: RegExp) {
  return ({ path, text }: SourceFile) =>
    (text.match(pattern) ?? []).map((match) => ({ path, match }));
}

function brokenLinks({ path, text }: SourceFile): string[] {
  const prose = text.replaceAll(/^```[\s\S]*?^```/gm, "");
  return [...prose.matchAll(/\]\(([^)\s]+)\)/g)]
    .map(([, link]) => String(link))
    .filter((link) => !/^[a-z]+:/.test(link) && !resolves(path, link))
    .map((link) => `${path}: ${link}`);
}

function resolves(from: string, link: string): boolean {
  const [file = "", anchor] = link.split("#", 2);
  const target = file === "" ? from : normalize(join(dirname(from), file));
  if (!existsSync(join(ROOT, target))) return false;
  if (anchor === undefined || !target.endsWith(".md")) return true;
  const document = MARKDOWN.find(({ path }) => path === target);
  return document === undefined || anchorsOf(document.text).includes(anchor);
}

/** The explicit anchors of a document, and those that GitHub derives from its headings. */
function anchorsOf(text: string): string[] {
  const explicit = [...text.matchAll(/<a id="([^"]+)">/g)].map(([, id]) => String(id));
  const headings = [...text.matchAll(/^#{1,6} +(.+)$/gm)].map(([, heading]) =>
    String(heading)
      .trim()
      .toLowerCase()
      .replaceAll(/[^\p{L}\p{N}\s_-]/gu, "")
      .replaceAll(/\s/g, "-"),
  );
  const numbered = headings.map((slug, at) => {
    const earlier = headings.slice(0, at).filter((other) => other === slug).length;
    return earlier === 0 ? slug : `${slug}-${earlier}`;
  });
  return [...explicit, ...numbered];
}
