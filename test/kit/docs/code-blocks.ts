import { readFileSync } from "node:fs";

import { ROOT } from "../process/child.js";

/** Returns the first code block that contains `text` in a page of docs/operations. */
export function docsCodeBlock(page: string, text: string): string {
  const source = readFileSync(`${ROOT}docs/operations/${page}`, "utf8");
  const blocks = [...source.matchAll(/^```\w+\n(.*?)^```/gms)].map(([, code = ""]) => code);
  const block = blocks.find((code) => code.includes(text));
  if (block === undefined) throw new Error(`${page} has no code block with ${text}`);
  return block;
}
