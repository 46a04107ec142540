import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";

import { run } from "./command.ts";
import { type Manifest, readManifest, WORKSPACES, writeJson } from "./manifests.ts";

const SEMANTIC_VERSION = /^(?:(?:0|[1-9]\d*)\.){2}(?:0|[1-9]\d*)(?:-[a-z]+\.(?:0|[1-9]\d*))?$/;
/** The files that repeat the version. The SDK has a constant, because a bundle has no manifest. */
export const VERSION_COPIES: Readonly<Record<string, RegExp>> = {
  "client/src/options/client-options.ts": /(?<=SDK_VERSION = ")[^"]+/g,
  "deploy/helm/coatcheck/Chart.yaml": /(?<=^(?:version|appVersion): )\S+/gm,
  "docs/operations/kubernetes.md": /(?<=coatcheck, tag: ")[^"]+/g,
};
const FOLDERS = ["", ...WORKSPACES];

/** Returns the version of the tree at `root`. Throws if its files disagree. */
export function readVersion(root: string): string {
  const versions = new Set<string | undefined>(
    Object.entries(VERSION_COPIES).flatMap(
      ([path, pattern]) =>
        readFileSync(join(root, path), "utf8").match(pattern) ?? `none in ${path}`,
    ),
  );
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
  const changelog = readFileSync(join(root, "CHANGELOG.md"), "utf8");
  return changelog.match(/(?<=^## )\S+/gm)?.includes(version) ?? false;
}

/**
 * Sets the version everywhere, and starts its section in the changelog.
 * Throws, with nothing changed, for a version that is malformed or was used before.
 */
export function setVersion(root: string, version: string): void {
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
  for (const [path, pattern] of Object.entries(VERSION_COPIES)) {
    replaceIn(join(root, path), pattern, version);
  }
  replaceIn(join(root, "CHANGELOG.md"), /^## /m, `## ${version}\n\n$&`);
}

/**
 * Throws unless the version is above that of every release. The releases are the given commits, and
 * the tags `v*` on earlier commits.
 */
export async function requireRaisedVersion(
  root: string,
  commits: readonly string[],
): Promise<void> {
  const { version } = readManifest(root);
  const tags = await run(["git", "tag", "--merged=HEAD", "--no-contains=HEAD", "v[0-9]*"], root);
  for (const release of [...commits, ...(tags.match(/\S+/g) ?? [])]) {
    const manifest = await run(["git", "show", `${release}:package.json`], root);
    const released = (JSON.parse(manifest) as Manifest).version;
    if (sortKey(version) > sortKey(released)) continue;
    throw new Error(
      `The version ${version} is not above ${released} of the release ${release}. ` +
        "Raise it with: npm run release -- --set-version <version>",
    );
  }
}

/** Orders the versions of `SEMANTIC_VERSION`. "~" sorts after the "-" of a prerelease. */
function sortKey(version: string): string {
  return `${version.replaceAll(/\d+/g, (digits) => digits.padStart(16, "0"))}~`;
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
