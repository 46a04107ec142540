import {
  cpSync,
  existsSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  symlinkSync,
  writeFileSync,
} from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";

import { ROOT } from "../../kit/process/child.ts";
import type { Mutant } from "./mutant.ts";

const WORKSPACES = ["proto", "client", "server"];
const COPIED = [
  ...WORKSPACES,
  "bench",
  "demo",
  "docs",
  "examples",
  "scripts",
  "test",
  "tools",
  "docker-compose.yml",
  "package.json",
  "tsconfig.json",
];
/** The modules and caches that each copy has for itself. */
const UNSHARED = new Set(["@coatcheck", ".vite", ".vite-temp", ".vitest-cache"]);

/** Copies the repository, so that `@coatcheck/*` resolves to the copied workspaces. */
export function copyTree(): string {
  const tree = mkdtempSync(join(tmpdir(), "coatcheck-mutants-"));
  for (const name of COPIED.filter((each) => existsSync(join(ROOT, each)))) {
    cpSync(join(ROOT, name), join(tree, name), {
      recursive: true,
      filter: (source) => !/\/(node_modules|dist)$/.test(source),
    });
  }
  linkModules(join(ROOT, "node_modules"), join(tree, "node_modules"));
  for (const workspace of WORKSPACES) {
    linkModules(join(ROOT, workspace, "node_modules"), join(tree, workspace, "node_modules"));
  }
  mkdirSync(join(tree, "node_modules/@coatcheck"));
  for (const workspace of WORKSPACES) {
    symlinkSync(join(tree, workspace), join(tree, "node_modules/@coatcheck", workspace));
  }
  return tree;
}

function linkModules(from: string, to: string): void {
  let names: string[];
  try {
    names = readdirSync(from);
  } catch {
    return; // A workspace without modules of its own.
  }
  mkdirSync(to);
  for (const name of names) {
    if (!UNSHARED.has(name)) {
      symlinkSync(join(from, name), join(to, name));
    }
  }
}

/** Runs `work` while a mutant is applied to a tree, or returns why it cannot be applied. */
export async function withMutant<Result>(
  tree: string,
  { file, find, replace }: Mutant,
  work: () => Promise<Result>,
): Promise<Result | { readonly kind: "broken"; readonly why: string }> {
  const path = join(tree, file);
  const source = readFileSync(path, "utf8");
  const occurrences = source.split(find).length - 1;
  if (occurrences !== 1) {
    return { kind: "broken", why: `its text occurs ${occurrences} times in the file, not once` };
  }
  writeFileSync(
    path,
    source.replace(find, () => replace),
  );
  try {
    return await work();
  } finally {
    writeFileSync(path, source);
  }
}
