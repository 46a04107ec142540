// Lays out one folder per build: the three workspaces compiled to dist/, and node_modules that
// resolves @coatcheck/* to them. Every other dependency is the one installed in this repository.

import { readdirSync, readFileSync, symlinkSync, writeFileSync } from "node:fs";
import { join } from "node:path";

import type { TestProject } from "vitest/node";

import { runTool } from "../../../scripts/run-tool.ts";
import { bundle } from "../../kit/process/bundle.ts";
import { ROOT } from "../../kit/process/child.ts";
import { createRoot, createTemporaryFolder, WORKSPACES } from "../../kit/process/compile.ts";
import { compileRelease } from "../../kit/process/release.ts";
import { RELEASES } from "./releases.ts";

declare module "vitest" {
  interface ProvidedContext {
    /** Holds `current` and a folder for each release. */
    buildsFolder: string;
  }
}

export async function setup(project: TestProject): Promise<void> {
  const folder = createTemporaryFolder("versions");
  for (const { commit, name } of RELEASES) compileRelease(commit, join(folder, name));
  extendRedisTimeout(join(folder, "12c9e9ef"));

  const { ok, output } = runTool("tsc", ["--build", ...WORKSPACES]);
  if (!ok) throw new Error(`Cannot build the workspaces:\n${output}`);
  const current = createRoot(join(folder, "current"));
  for (const name of WORKSPACES) symlinkSync(ROOT + name, join(current, name));
  for (const name of readdirSync(folder)) {
    const root = join(folder, name);
    await bundle(join(root, "server/dist/cli/coatcheck.js"), join(root, "bundled/coatcheck.js"));
  }
  project.provide("buildsFolder", folder);
}

/** This release waits 300 ms for Redis, which a busy machine exceeds, and has no setting for it. */
function extendRedisTimeout(root: string): void {
  const path = join(root, "server/dist/store/redis/redis-store.js");
  const code = readFileSync(path, "utf8");
  writeFileSync(path, code.replace("commandTimeoutMs = 300", "commandTimeoutMs = 10000"));
}
