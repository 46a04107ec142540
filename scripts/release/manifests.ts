import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";

/** The folders of the packages. Each depends on all before it. */
export const WORKSPACES = ["proto", "client", "server"] as const;

/** The folder of a package, and its name within the scope. */
export type Workspace = (typeof WORKSPACES)[number];

/** The fields of a `package.json` that the release and its tests read. */
export interface Manifest {
  name: string;
  version: string;
  exports?: Record<string, string | { types: string; default: string }>;
  typesVersions?: Record<string, Record<string, string[]>>;
  dependencies?: Record<string, string>;
  devDependencies?: Record<string, string>;
  /** The packages that scripts/embed.mjs builds into this one. npm ignores the field. */
  embeddedDependencies?: Record<string, string>;
  peerDependencies?: Record<string, string>;
}

/** Reads the `package.json` of a folder, given as the parts of its path. */
export function readManifest(...folder: readonly string[]): Manifest {
  return JSON.parse(readFileSync(join(...folder, "package.json"), "utf8")) as Manifest;
}

/** The version of each development dependency: those of the build, and the tools. */
export function developmentVersions(root: string): Record<string, string> {
  return { ...readManifest(root).devDependencies, ...readManifest(root, "tools").devDependencies };
}

/** Writes JSON in npm's format. */
export function writeJson(path: string, value: unknown): void {
  writeFileSync(path, `${JSON.stringify(value, undefined, 2)}\n`);
}

/** The name that `npm pack` gives a package's file. */
export function tarballName(workspace: Workspace, version: string): string {
  return `coatcheck-${workspace}-${version}.tgz`;
}
