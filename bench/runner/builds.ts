import { cpSync, readdirSync, symlinkSync } from "node:fs";
import { join } from "node:path";

import { type Child, ROOT, type startChild, startProcess } from "../../test/kit/process/child.ts";
import { compile, compiledEntry, compileTree } from "../../test/kit/process/compile.ts";
import type { Bench } from "./scenario.ts";

/*
 * Measured processes run plain JavaScript, as a deployment does. Stripping types costs time and
 * memory at the start.
 */

let root: string | undefined;

/** Starts a TypeScript entry like `startChild`, but compiled. It ends with the scenario. */
export function startBuilt(
  bench: Bench,
  entry: string,
  options: Parameters<typeof startChild>[1] = {},
): Child {
  const { args = [], nodeArgs = [] } = options;
  root ??= compileWithBenchmarks();
  const file = compiledEntry(root, entry);
  const child = startProcess(process.execPath, [...nodeArgs, file, ...args], options);
  bench.defer(async () => await child.kill());
  return child;
}

function compileWithBenchmarks(): string {
  const tree = compileTree();
  for (const folder of ["bench", "test/kit"]) compile(ROOT + folder, join(tree, folder));
  // The comparison apps are JavaScript already, and have their own dependencies.
  for (const name of readdirSync(`${ROOT}bench/compare`).filter((each) => each.endsWith(".mjs"))) {
    cpSync(`${ROOT}bench/compare/${name}`, join(tree, "bench/compare", name));
  }
  symlinkSync(`${ROOT}bench/compare/node_modules`, join(tree, "bench/compare/node_modules"));
  return tree;
}
