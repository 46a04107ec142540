import { execFileSync } from "node:child_process";
import { join } from "node:path";

import { expect, it } from "vitest";

import { writeJson } from "../../scripts/release/manifests.ts";
import { isInChangelog, readVersion, requireRaisedVersion } from "../../scripts/release/version.ts";
import { ROOT } from "../kit/process/child.ts";
import { testFolder } from "../kit/process/test-folder.ts";
import { RELEASES } from "./support/releases.ts";

it("the version is above that of every release, and has a section in the changelog", async () => {
  await requireRaisedVersion(
    ROOT,
    RELEASES.map(({ commit }) => commit),
  );

  expect(isInChangelog(ROOT, readVersion(ROOT))).toBe(true);
});

it.each([
  ["0.3.0", "0.3.1"],
  ["0.9.0", "0.10.0"],
  ["1.0.0-rc.9", "1.0.0-rc.10"],
  ["1.0.0-rc.1", "1.0.0"],
])("the release %s can be followed by %s, but not the reverse", async (lower, higher) => {
  await expect(requireRaisedVersion(history(lower, higher), ["HEAD~"])).resolves.toBeUndefined();
  await expect(requireRaisedVersion(history(higher, lower), ["HEAD~"])).rejects.toThrow("Raise it");
});

it("a tagged commit keeps its version, but the next commit must raise it", async () => {
  const folder = history("0.3.0", "0.3.0");

  git(folder, "update-ref", "refs/tags/v0.3.0", "HEAD");
  await expect(requireRaisedVersion(folder, [])).resolves.toBeUndefined();

  git(folder, "update-ref", "refs/tags/v0.3.0", "HEAD~");
  await expect(requireRaisedVersion(folder, [])).rejects.toThrow("0.3.0 of the release v0.3.0");
});

/** Creates a repository with one commit for each version. */
function history(...versions: readonly string[]): string {
  const folder = testFolder();
  git(folder, "init");
  for (const version of versions) {
    writeJson(join(folder, "package.json"), { version });
    git(folder, "add", ".");
    git(folder, "commit", "--allow-empty", "--no-gpg-sign", "--message", version);
  }
  return folder;
}

function git(cwd: string, ...args: readonly string[]): void {
  const identity = ["-c", "user.name=test", "-c", "user.email=test@example.com"];
  execFileSync("git", [...identity, ...args], { cwd, stdio: "pipe" });
}
