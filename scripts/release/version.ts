import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";

import { type Manifest, readManifest, WORKSPACES, writeJson } from "./manifests.js";

const SEMANTIC_VERSION = /^(?:(?:0|[1-9]\d*)\.){2}(?:0|[1-9]\d*)(?:-[a-z]+\.(?:0|[1-9]\d*))?$/;
/** The SDK has its version as a constant, because a bundle has no `package.json` to read. */
const SDK_FILE = "client/src/options/client-options.ts";
const SDK_VERSION = /(?<=SDK_VERSION = ")[^"]+/;
const FOLDERS = ["", ...WORKSPACES];

/** Returns the version of the tree at `root`. Throws if its packages disagree. */
export function readVersion(root: string): string {
  const versions = new Set([SDK_VERSION.exec(readFileSync(join(root, SDK_FILE), "utf8"))?.[0]]);
  for (const folder of FOLDERS) {
    const { version, peerDependencies = {} } = readManifest(root, folder);
    versions.add(version);
    for (const name of ownPackages(peerDependencies)) versions.add(peerDependencies[name]);
  }
  if (versions.size > 1)
    throw new Error(`The versions are not in step: ${[...versions].join(", ")}`);
  return readManifest(root).version;
}

export function isInChangelog(root: string, version: string): boolean {
  return readFileSync(join(root, "CHANGELOG.md"), "utf8").includes(`\n## ${version} - `);
}

/**
 * Sets the version everywhere, and moves the changelog's Unreleased under it and `day`.
 * Throws, with nothing changed, for a version that is malformed or was released before.
 */
export function setVersion(root: string, version: string, day: string): void {
  if (!SEMANTIC_VERSION.test(version)) {
    throw new Error(`The version must be like 1.2.3 or 1.2.3-rc.1, not ${version}`);
  }
  if (isInChangelog(root, version)) throw new Error(`The changelog already has ${version}`);

  const lockPath = join(root, "package-lock.json");
  const lock = JSON.parse(readFileSync(lockPath, "utf8")) as { packages: Record<string, Manifest> };
  for (const [folder, locked] of Object.entries(lock.packages)) {
    if (!FOLDERS.includes(folder)) continue;
    lock.packages[folder] = withVersion(locked, version);
    writeJson(join(root, folder, "package.json"), withVersion(readManifest(root, folder), version));
  }
  writeJson(lockPath, { ...lock, version });
  replaceIn(join(root, SDK_FILE), SDK_VERSION, version);
  replaceIn(join(root, "CHANGELOG.md"), /^## Unreleased$/m, `$&\n\n## ${version} - ${day}`);
}

function withVersion(manifest: Manifest, version: string): Manifest {
  const changed = { ...structuredClone(manifest), version };
  const { peerDependencies = {} } = changed;
  for (const name of ownPackages(peerDependencies)) peerDependencies[name] = version;
  return changed;
}

function ownPackages(dependencies: object): string[] {
  return Object.keys(dependencies).filter((name) => name.startsWith("@coatcheck/"));
}

function replaceIn(path: string, pattern: RegExp, replacement: string): void {
  writeFileSync(path, readFileSync(path, "utf8").replace(pattern, replacement));
}
