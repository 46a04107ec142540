// Lays out one folder per build: the three workspaces compiled to dist/, and node_modules that
// resolves @coatcheck/* to them. Every other dependency is the one installed in this repository.

import { execFileSync, spawnSync } from "node:child_process";
import {
  existsSync,
  mkdirSync,
  mkdtempSync,
  readFileSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from "node:fs";
import { createRequire } from "node:module";
import { join } from "node:path";

import type { TestProject } from "vitest/node";

import { ROOT } from "../../../fixtures/child.js";
import { compile, WORKSPACES } from "../../../fixtures/compile.js";
import { runTool } from "../../../scripts/run-tool.js";
import { RELEASES } from "./releases.js";

declare module "vitest" {
  interface ProvidedContext {
    /** Holds `current` and a folder for each release. */
    buildsFolder: string;
  }
}

export function setup(project: TestProject): void {
  mkdirSync(`${ROOT}dist`, { recursive: true });
  const folder = mkdtempSync(`${ROOT}dist/versions-`);
  process.once("exit", () => {
    rmSync(folder, { recursive: true, force: true });
  });
  for (const { commit, name } of RELEASES) unpack(commit, createRoot(join(folder, name)));
  extendRedisTimeout(join(folder, "12c9e9ef"));

  const { ok, output } = runTool("tsc", ["--build", ...WORKSPACES]);
  if (!ok) throw new Error(`Cannot build the workspaces:\n${output}`);
  const current = createRoot(join(folder, "current"));
  for (const name of WORKSPACES) symlinkSync(ROOT + name, join(current, name));
  project.provide("buildsFolder", folder);
}

function createRoot(root: string): string {
  mkdirSync(join(root, "node_modules/@coatcheck"), { recursive: true });
  writeFileSync(join(root, "package.json"), JSON.stringify({ type: "module" }));
  for (const name of WORKSPACES) {
    symlinkSync(join(root, name), join(root, "node_modules/@coatcheck", name));
  }
  return root;
}

function unpack(commit: string, root: string): void {
  const archive = join(root, "sources.tar");
  const git = spawnSync(
    "git",
    ["archive", `--output=${archive}`, commit, "tsconfig.json", ...WORKSPACES],
    {
      cwd: ROOT,
    },
  );
  if (git.status !== 0) {
    throw new Error(
      `Cannot find the release ${commit} in the git history. Run these tests in a clone, and if ` +
        `it is shallow, run: git fetch --depth=1 origin ${commit}`,
    );
  }
  execFileSync("tar", ["-xf", archive, "-C", root]);
  for (const name of WORKSPACES) {
    compile(join(root, name, "src"), join(root, name, "dist"));
    symlinkSync(`${ROOT}${name}/node_modules`, join(root, name, "node_modules"));
    requireDependencies(join(root, name), commit);
  }
}

function requireDependencies(workspace: string, commit: string): void {
  const manifest = join(workspace, "package.json");
  const { dependencies } = JSON.parse(readFileSync(manifest, "utf8")) as {
    dependencies: Record<string, string>;
  };
  for (const [name, version] of Object.entries(dependencies)) {
    const folders = createRequire(manifest).resolve.paths(name) ?? [];
    if (folders.some((folder) => existsSync(join(folder, name)))) continue;
    throw new Error(`The release ${commit} needs ${name}@${version}: add it to devDependencies`);
  }
}

/** This release waits 300 ms for Redis, which a busy machine exceeds, and has no setting for it. */
function extendRedisTimeout(root: string): void {
  const path = join(root, "server/dist/store/redis/redis-store.js");
  const code = readFileSync(path, "utf8");
  writeFileSync(path, code.replace("commandTimeoutMs = 300", "commandTimeoutMs = 10000"));
}
