import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { join } from "node:path";

import { codeBlocksOf } from "../../kit/docs/code-blocks.ts";
import { ROOT } from "../../kit/process/child.ts";

const PAGES = [
  "docs/guide/express.md",
  "docs/guide/install.md",
  "docs/guide/tests.md",
  "docs/install.md",
  "docs/quickstart.md",
  "docs/reference/runtimes.md",
  "docs/sdk/testing.md",
  "examples/shop/README.md",
];

/** The shell or JavaScript lines that a page has under the comment `<!-- test: name -->`. */
export function documentedLines(name: string): string {
  const lines = PAGES.flatMap(codeBlocksOf).find(({ marker }) => marker === name)?.code;
  assert(lines !== undefined, `No page has a block marked "${name}"`);
  return lines.trim();
}

/** A page's first program that imports `specifier`, with the authority's address put in. */
export function documentedProgram(specifier: string, address: string, page = "README.md"): string {
  const program = [...read(page).matchAll(/^```[jt]s\n([\s\S]*?)^```$/gm)]
    .map(([, code = ""]) => code)
    .find((code) => code.includes(`from "${specifier}"`));
  assert(program !== undefined, `${page} has no program that imports ${specifier}`);
  return program.replaceAll("127.0.0.1:7443", address);
}

function read(path: string): string {
  return readFileSync(join(ROOT, path), "utf8");
}
