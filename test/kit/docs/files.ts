import { readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";

import { ROOT } from "../process/child.ts";

const SKIPPED_FOLDERS = new Set(["node_modules", "dist", ".git", "gen", "google", "results"]);

/** A text file of the repository. */
export interface SourceFile {
  /** From the repository's root. */
  readonly path: string;
  readonly text: string;
}

/** Every hand-written file under `folder` whose name ends with one of `endings`. */
export function filesUnder(folder: string, ...endings: readonly string[]): SourceFile[] {
  return pathsUnder(folder)
    .filter((path) => endings.some((ending) => path.endsWith(ending)))
    .map((path) => ({ path, text: readFileSync(join(ROOT, path), "utf8") }));
}

function pathsUnder(folder: string): string[] {
  return readdirSync(join(ROOT, folder), { withFileTypes: true }).flatMap((entry) => {
    const path = join(folder, entry.name);
    if (entry.isDirectory()) return SKIPPED_FOLDERS.has(entry.name) ? [] : pathsUnder(path);
    return entry.isFile() ? [path] : [];
  });
}
