import { readFileSync } from "node:fs";
import { join } from "node:path";

const VERSIONS = join(import.meta.dirname, "..");

/** Every release. This build must open the data of each. */
export const RELEASES = readFileSync(join(VERSIONS, "releases.txt"), "utf8")
  .split("\n")
  .map((line) => line.trim())
  .filter((line) => line !== "" && !line.startsWith("#"))
  .map((commit) => ({ commit, name: commit.slice(0, 8) }));

/** The releases whose documented programs keep working, and from which a rolling upgrade works. */
export const SUPPORTED = releasesSince("16052325");

export function isSupported(release: string): boolean {
  return SUPPORTED.some(({ name }) => name === release);
}

/** The release of this name and all later ones. */
export function releasesSince(first: string): typeof RELEASES {
  return RELEASES.slice(indexOf(first));
}

/** Whether `release` is `first` or a later one. */
export function isSince(release: string, first: string): boolean {
  return indexOf(release) >= indexOf(first);
}

function indexOf(release: string): number {
  const index = RELEASES.findIndex(({ name }) => name === release);
  if (index < 0) throw new Error(`${release} is not in releases.txt`);
  return index;
}

export function fixtureFolder(release: string): string {
  return join(VERSIONS, "releases", release);
}
