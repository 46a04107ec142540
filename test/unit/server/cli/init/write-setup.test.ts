import {
  mkdirSync,
  readdirSync,
  readFileSync,
  statSync,
  symlinkSync,
  writeFileSync,
} from "node:fs";
import { join } from "node:path";

import { type Entry, writeSetup } from "#server/cli/init/write-setup.ts";
import { beforeEach, expect, it } from "vitest";

import { testFolder } from "../../../../kit/process/test-folder.ts";

const ENTRIES: readonly Entry[] = [
  { path: "secrets", isPrivate: true },
  { path: "secrets/key", text: "secret", isPrivate: true },
  { path: "public", text: "text" },
];

let folder: string;

beforeEach(() => {
  folder = testFolder();
});

it.each([0o000, 0o777])("sets the same permissions under the umask %d", (umask) => {
  const before = process.umask(umask);
  try {
    writeSetup(join(folder, "a/b"), ENTRIES);
  } finally {
    process.umask(before);
  }

  const paths = ["a", "a/b/secrets", "a/b/secrets/key", "a/b/public"];
  const modes = paths.map((path) => statSync(join(folder, path)).mode & 0o777);
  expect(modes).toEqual([0o755, 0o700, 0o600, 0o644]);
});

it("adds to a directory that has other files", () => {
  writeFileSync(join(folder, "mine"), "");

  writeSetup(folder, ENTRIES);

  expect(readdirSync(folder).sort()).toEqual(["mine", "public", "secrets"]);
});

it("writes nothing if the last file exists", () => {
  writeFileSync(join(folder, "public"), "mine");

  expect(() => {
    writeSetup(folder, ENTRIES);
  }).toThrow("already contains public");
  expect(readdirSync(folder)).toEqual(["public"]);
  expect(readFileSync(join(folder, "public"), "utf8")).toBe("mine");
});

it.each([
  ["public", "elsewhere/missing", "."],
  ["secrets", "elsewhere", "."],
  ["link", "elsewhere/missing", "link"],
])("does not write through %s, a symbolic link to %s", (name, target, directory) => {
  mkdirSync(join(folder, "elsewhere"));
  symlinkSync(target, join(folder, name));

  expect(() => {
    writeSetup(join(folder, directory), ENTRIES);
  }).toThrow("Nothing was written");
  expect(readdirSync(folder, { recursive: true }).sort()).toEqual(["elsewhere", name]);
});

it("removes everything that it created if a write fails", () => {
  const entries = [...ENTRIES, { path: `secrets/${"x".repeat(300)}`, text: "" }];

  expect(() => {
    writeSetup(join(folder, "a/b"), entries);
  }).toThrow(/ENAMETOOLONG.*Nothing was written/);
  expect(readdirSync(folder)).toEqual([]);
});
