import { cpSync, readdirSync, symlinkSync } from "node:fs";
import { join } from "node:path";

import { type Child, ROOT, type startChild, startProcess } from "../../fixtures/child.js";
import { compiledEntry, compileTree } from "../../fixtures/compile.js";
import type { Bench } from "./scenario.js";

/*
 * Measured processes run plain JavaScript, as a deployment does. Under tsx each closure is given
 * its name by a call whenever it is made, and a loader's thread holds memory.
 */

let builtRoot: string | undefined;

/** Starts a TypeScript entry like `startChild`, but compiled. It ends with the scenario. */
export function startBuilt(
  bench: Bench,
  entry: string,
  options: Parameters<typeof startChild>[1] = {},
): Child {
  builtRoot ??= build();
  const { args = [], nodeArgs = [] } = options;
  const file = compiledEntry(builtRoot, entry);
  const child = startProcess(process.execPath, [...nodeArgs, file, ...args], options);
  bench.defer(async () => await child.kill());
  return child;
}

function build(): string {
  const root = compileTree(["bench", "fixtures"]);
  // The applications of the rivals are JavaScript already, and have libraries of their own.
  for (const name of readdirSync(`${ROOT}bench/rivals`).filter((each) => each.endsWith(".mjs"))) {
    cpSync(`${ROOT}bench/rivals/${name}`, join(root, "bench/rivals", name));
  }
  symlinkSync(`${ROOT}bench/rivals/node_modules`, join(root, "bench/rivals/node_modules"));
  return root;
}
