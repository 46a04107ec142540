import { readFileSync } from "node:fs";
import { compileFunction } from "node:vm";

import ts from "typescript";

import { ROOT } from "../../kit/process/child.ts";

/** Returns the code block of a page in docs/sdk whose first line names this file. */
export function recipe(file: string, page: string): string {
  return recipeIn(readFileSync(`${ROOT}docs/sdk/${page}`, "utf8"), file);
}

/** Like `recipe`, for the text of a page. */
export function recipeIn(markdown: string, file: string): string {
  const blocks = markdown.split("```");
  const block = blocks.find((text) => text.startsWith(`${file.slice(-2)}\n// ${file}\n`));
  if (block === undefined) throw new Error(`The manual has no block for ${file}`);
  return block.slice("ts".length);
}

/** Runs a TypeScript module with these free variables, and returns its exports. */
export async function runModule(code: string, variables: object = {}): Promise<unknown> {
  const { outputText } = ts.transpileModule(code, {
    compilerOptions: {
      module: ts.ModuleKind.CommonJS,
      target: ts.ScriptTarget.ES2022,
      experimentalDecorators: true,
    },
  });
  const scope = { ...variables, exports: {} };
  const run = compileFunction(
    `return (async () => { ${outputText}; return exports; })()`,
    Object.keys(scope),
  ) as (...values: unknown[]) => Promise<unknown>;
  return await run(...Object.values(scope));
}
