import { randomBytes } from "node:crypto";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";

import { readKeyring } from "#server/configuration/encryption.js";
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

describe("the keys of a configuration", () => {
  it.each([
    ["keys[0].file: it must hold 32 bytes in base64", { keys: [newKey(16)] }],
    ["keys[0].file: it cannot be read (ENOENT)", { keys: [{ id: "a", file: "a pasted key" }] }],
    ["keys[1].id: it must be named once in the file", { keys: [newKey(), newKey()] }],
    ["write_key: it must be the id of one of encryption.keys", { keys: [], write_key: "a" }],
  ])("are refused without a word of them: %s", (why, section) => {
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

  it("keep their ids while the process runs", () => {
    const before = readKeyring({ keys: [newKey()] });

    expect(() => readKeyring({ keys: [newKey()] }, before)).toThrow("it must be a new id");
  });
});
