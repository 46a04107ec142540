import {
  cpSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from "node:fs";
import { dirname, join } from "node:path";
import { fileURLToPath } from "node:url";

import { buildSync } from "esbuild";

import { onExit } from "./on-exit.ts";

const ROOT = fileURLToPath(new URL("../../../", import.meta.url));
export const WORKSPACES = ["proto", "client", "server"];
/** The directories with other programs that tests start. */
const PROGRAMS = ["test", "examples/gateway"];
/** esbuild has no counterpart of TypeScript's `rewriteRelativeImportExtensions`. */
const RELATIVE_IMPORT = /((?:from |import |import\()"\.[^"]+)\.ts"/g;

/**
 * Compiles the workspaces and the tests' programs, file by file, into a copy of the repository's
 * layout, and returns its root. The copy is removed when this process exits.
 */
export function compileTree(): string {
  const root = createRoot(createTemporaryFolder("built"));
  for (const name of WORKSPACES) {
    compile(`${ROOT}${name}/src`, join(root, name, "dist"));
    cpSync(`${ROOT}${name}/package.json`, join(root, name, "package.json"));
    // A workspace's own versions of packages, if it has any.
    symlinkSync(`${ROOT}${name}/node_modules`, join(root, name, "node_modules"));
  }
  for (const path of PROGRAMS) compile(ROOT + path, join(root, path));
  for (const path of [
    "server/lua",
    "server/edge",
    "server/host",
    "server/redis",
    "proto/descriptors.binpb",
  ]) {
    cpSync(ROOT + path, join(root, path), { recursive: true });
  }
  return root;
}

/** Creates a directory in `dist` that is removed when this process exits. */
export function createTemporaryFolder(prefix: string): string {
  mkdirSync(`${ROOT}dist`, { recursive: true });
  const folder = mkdtempSync(`${ROOT}dist/${prefix}-`);
  onExit(() => {
    rmSync(folder, { recursive: true, force: true });
  });
  return folder;
}

/** Makes `root` a package in which `@coatcheck/*` resolves to its own workspaces. Returns `root`. */
export function createRoot(root: string): string {
  mkdirSync(join(root, "node_modules/@coatcheck"), { recursive: true });
  for (const name of WORKSPACES) {
    symlinkSync(join(root, name), join(root, "node_modules/@coatcheck", name));
  }
  const imports = { "#server/*.ts": "./server/dist/*.js", "#client/*.ts": "./client/dist/*.js" };
  writeFileSync(join(root, "package.json"), JSON.stringify({ type: "module", imports }));
  return root;
}

/** True if `compileTree` compiles this entry, given by its path from the repository's root. */
export function isCompiled(entry: string): boolean {
  return ["server/src", ...PROGRAMS].some((directory) => entry.startsWith(`${directory}/`));
}

/** The path of a TypeScript entry in a compiled tree. */
export function compiledEntry(root: string, entry: string): string {
  return join(root, entry.replace("/src/", "/dist/").replace(/\.ts$/, ".js"));
}

/** Compiles each TypeScript file under `outbase`, except tests, to the same path under `outdir`. */
export function compile(outbase: string, outdir: string): void {
  const { outputFiles } = buildSync({
    entryPoints: sourcesIn(outbase),
    outbase,
    outdir,
    target: "es2025",
    platform: "node",
    write: false,
  });
  for (const { path, text } of outputFiles) {
    mkdirSync(dirname(path), { recursive: true });
    writeFileSync(path, text.replaceAll(RELATIVE_IMPORT, '$1.js"'));
  }
}

function sourcesIn(folder: string): string[] {
  return readdirSync(folder, { withFileTypes: true }).flatMap((entry) => {
    const path = join(folder, entry.name);
    if (!entry.isDirectory()) return /(?<!\.test)\.tsx?$/.test(path) ? [path] : [];
    return ["dist", "node_modules"].includes(entry.name) ? [] : sourcesIn(path);
  });
}
