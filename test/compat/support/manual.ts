import { execFileSync } from "node:child_process";
import { relative } from "node:path";

import { ROOT } from "../../kit/process/child.ts";
import { createTemporaryFolder } from "../../kit/process/compile.ts";

const PATHS = [
  "docs",
  "examples",
  "tsconfig.json",
  "README.md",
  "client/README.md",
  "server/README.md",
  "proto/README.md",
];

/**
 * Copies the manual and the examples of a release, and returns their folder as a path from the
 * repository's root. Programs in that folder import the current packages.
 */
export function extractManual(commit: string): string {
  const folder = createTemporaryFolder("manual");
  const input = execFileSync("git", ["archive", commit, ...PATHS], {
    cwd: ROOT,
    maxBuffer: Infinity,
  });
  execFileSync("tar", ["-xC", folder], { input });
  return relative(ROOT, folder);
}
