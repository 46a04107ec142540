import { readFileSync } from "node:fs";

import { ROOT } from "../process/child.ts";

/** Returns the first code block that contains `text` in a page of docs/operations. */
export function docsCodeBlock(page: string, text: string): string {
  const source = readFileSync(`${ROOT}docs/operations/${page}`, "utf8");
  const blocks = [...source.matchAll(/^```\w+\n(.*?)^```/gms)].map(([, code = ""]) => code);
  const block = blocks.find((code) => code.includes(text));
  if (block === undefined) throw new Error(`${page} has no code block with ${text}`);
  return block;
}

export interface CodeBlock {
  /** The location of the block, as `path:line`. */
  readonly location: string;
  readonly language: string;
  readonly code: string;
  /** The name in the comment `<!-- test: name -->` above the block. */
  readonly marker: string | undefined;
}

/** Returns the code blocks of a page, given by its path from the repository's root. */
export function codeBlocksOf(path: string): CodeBlock[] {
  const text = readFileSync(ROOT + path, "utf8");
  return [...text.matchAll(/^(?:<!-- test: ([^\n]+) -->\n\n)?```(\w+)\n(.*?)^```$/gms)].map(
    ({ 1: marker, 2: language = "", 3: code = "", index }) => ({
      location: `${path}:${text.slice(0, index).split("\n").length}`,
      language,
      code,
      marker,
    }),
  );
}
