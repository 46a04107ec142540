import { execFileSync } from "node:child_process";
import { readFileSync, writeFileSync } from "node:fs";
import { join, relative } from "node:path";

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
  useAnySession(folder);
  return relative(ROOT, folder);
}

/** The files of 0.6.0 that serve guests. guest-recipes.test.ts runs their recipes unchanged. */
const SERVING_GUESTS = [
  "docs/sdk/fastify.md",
  "docs/sdk/graphql.md",
  "docs/sdk/guard-login.md",
  "docs/sdk/oidc.md",
  "examples/shop/cart.ts",
];

/** Applies the changelog's upgrade step for guests. */
function useAnySession(folder: string): void {
  for (const file of SERVING_GUESTS) {
    const path = join(folder, file);
    const text = readFileSync(path, "utf8")
      .replaceAll("coatcheck.ensure(", "coatcheck.ensureAnySession(")
      .replaceAll(/coatcheck\.session\b/g, "coatcheck.anySession");
    writeFileSync(path, text);
  }
}
