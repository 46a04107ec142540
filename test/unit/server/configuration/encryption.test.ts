import { randomBytes } from "node:crypto";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";

import { readKeyring } from "#server/configuration/encryption.ts";
import { afterAll, describe, expect, it } from "vitest";

const folder = mkdtempSync(join(tmpdir(), "coatcheck-keys-"));

afterAll(() => {
  rmSync(folder, { recursive: true });
});

function newKey(bytes = 32) {
  const file = join(folder, randomBytes(8).toString("hex"));
  writeFileSync(file, randomBytes(bytes).toString("base64"));
  return { id: "a", file };
}

describe("encryption keys", () => {
  it.each([
    [
      "keys[0].file: it must contain 32 bytes in base64 (44 characters), but has 24 characters. Create a key with: openssl rand -base64 32",
      { keys: [newKey(16)] },
    ],
    [
      "keys[0].file: it cannot be read (ENOENT): no such file or directory",
      { keys: [{ id: "a", file: "a pasted key" }] },
    ],
    [
      "keys[1].id: it must be unique, but an earlier key has the same id",
      { keys: [newKey(), newKey()] },
    ],
    ["write_key: it must be the id of one of encryption.keys", { keys: [], write_key: "a" }],
  ])("are rejected with an error that shows neither key nor path: %s", (why, section) => {
    expect(() => readKeyring(section)).toThrow(new RangeError(`encryption.${why}`));
  });

  it.each(["utf8", "utf16le"] as const)("are read from %s with a byte-order mark", (encoding) => {
    const [key, file] = [randomBytes(32), join(folder, encoding)];
    writeFileSync(file, `\ufeff${key.toString("base64")}\r\n`, encoding);

    expect(
      readKeyring({ keys: [{ id: "a", file }] })
        .keys.get("a")
        ?.export(),
    ).toEqual(key);
  });

  it("cannot change on reload unless the id changes too", () => {
    const before = readKeyring({ keys: [newKey()] });

    expect(() => readKeyring({ keys: [newKey()] }, before)).toThrow(
      "the key file has changed, but the id has not",
    );
  });
});
