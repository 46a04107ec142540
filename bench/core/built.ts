import {
  cpSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from "node:fs";
import { join } from "node:path";

import { buildSync } from "esbuild";

import { type Child, ROOT, type startChild, startProcess } from "../../fixtures/child.js";
import type { Bench } from "./scenario.js";

/*
 * Measured processes run plain JavaScript, as a deployment does. Under tsx each closure is given
 * its name by a call whenever it is made, and a loader's thread holds memory.
 */

const WORKSPACES = ["proto", "client", "server"];
const TOOL_FOLDERS = ["bench", "fixtures"];

let builtRoot: string | undefined;

/** Starts a TypeScript entry like `startChild`, but compiled. It ends with the scenario. */
export function startBuilt(
  bench: Bench,
  entry: string,
  options: Parameters<typeof startChild>[1] = {},
): Child {
  builtRoot ??= build();
  const { args = [], nodeArgs = [] } = options;
  const file = join(builtRoot, entry.replace("/src/", "/dist/").replace(/\.ts$/, ".js"));
  const child = startProcess(process.execPath, [...nodeArgs, file, ...args], options);
  bench.defer(async () => await child.kill());
  return child;
}

/** Compiles file by file into a copy of the repository's layout, and leaves tsc's output alone. */
function build(): string {
  mkdirSync(`${ROOT}bench/dist`, { recursive: true });
  const root = mkdtempSync(`${ROOT}bench/dist/built-`);
  process.once("exit", () => {
    rmSync(root, { recursive: true, force: true });
  });
  mkdirSync(join(root, "node_modules/@coatcheck"), { recursive: true });
  for (const name of WORKSPACES) {
    compile(`${name}/src`, join(root, name, "dist"));
    cpSync(`${ROOT}${name}/package.json`, join(root, name, "package.json"));
    symlinkSync(join(root, name), join(root, "node_modules/@coatcheck", name));
    // A workspace's own versions of packages, if it has any.
    symlinkSync(`${ROOT}${name}/node_modules`, join(root, name, "node_modules"));
  }
  for (const folder of TOOL_FOLDERS) compile(folder, join(root, folder));
  for (const path of ["server/lua", "server/edge", "proto/descriptors.binpb"]) {
    cpSync(ROOT + path, join(root, path), { recursive: true });
  }
  // The applications of the rivals are JavaScript already, and have libraries of their own.
  for (const name of readdirSync(`${ROOT}bench/rivals`).filter((each) => each.endsWith(".mjs"))) {
    cpSync(`${ROOT}bench/rivals/${name}`, join(root, "bench/rivals", name));
  }
  symlinkSync(`${ROOT}bench/rivals/node_modules`, join(root, "bench/rivals/node_modules"));
  const imports = { "#server/*": "./server/dist/*", "#client/*": "./client/dist/*" };
  writeFileSync(join(root, "package.json"), JSON.stringify({ type: "module", imports }));
  return root;
}

function compile(folder: string, outdir: string): void {
  const outbase = ROOT + folder;
  buildSync({
    entryPoints: sourcesIn(outbase),
    outbase,
    outdir,
    target: "es2023",
    platform: "node",
  });
}

function sourcesIn(folder: string): string[] {
  return readdirSync(folder, { withFileTypes: true }).flatMap((entry) => {
    const path = join(folder, entry.name);
    if (!entry.isDirectory()) return path.endsWith(".ts") ? [path] : [];
    return ["dist", "node_modules"].includes(entry.name) ? [] : sourcesIn(path);
  });
}
