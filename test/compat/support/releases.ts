import { readFileSync } from "node:fs";
import { join } from "node:path";

const VERSIONS = join(import.meta.dirname, "..");

/** The releases that this build must stay compatible with. */
export const RELEASES = readFileSync(join(VERSIONS, "releases.txt"), "utf8")
  .split("\n")
  .map((line) => line.trim())
  .filter((line) => line !== "" && !line.startsWith("#"))
  .map((commit) => ({ commit, name: commit.slice(0, 8) }));

/** The release of this name and all later ones. */
export function releasesSince(first: string): typeof RELEASES {
  const index = RELEASES.findIndex(({ name }) => name === first);
  if (index < 0) throw new Error(`${first} is not in releases.txt`);
  return RELEASES.slice(index);
}

export function fixtureFolder(release: string): string {
  return join(VERSIONS, "releases", release);
}
