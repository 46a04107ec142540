import { generateKeyPairSync } from "node:crypto";
import { writeFileSync } from "node:fs";
import { join } from "node:path";

import { type EdgeSettings, readSettings } from "#server/edge/settings.js";
import { describe, expect, it } from "vitest";

import { suiteDeployment } from "../../kit/deployment/vitest.js";

const SECRET = "s".repeat(32);
const CSRF = "csrf: { secret_files: [file] }";
const ASSERTIONS = "assertions: { issuer: a, key_files: [file] }";
const folder = suiteDeployment().folder();
const { privateKey } = generateKeyPairSync("ed25519");

function read(section: string, content: string | Buffer): EdgeSettings {
  writeFileSync(join(folder, "file"), content);
  return readSettings(`tenant: a\nrules: {}\n${section}`, (name) => join(folder, name));
}

describe("the secret files of an edge", () => {
  it("are read without a byte-order mark and the space around them", () => {
    expect(read(CSRF, `\ufeff${SECRET} \r\n\r\n`).gateOptions.csrf?.secrets).toEqual([SECRET]);
  });

  it("are decoded from UTF-16, and signatures made with the undecoded bytes stay valid", () => {
    const bytes = Buffer.from(`\ufeff${SECRET}\r\n`, "utf16le");

    expect(read(CSRF, bytes).gateOptions.csrf?.secrets).toEqual([SECRET, String(bytes)]);
  });

  it.each([["fffe"], ["0d0a41"], ["41004200"]])("keep raw bytes that begin with %s", (start) => {
    const bytes = Buffer.from(start + "9c0de7410d0a03f1".repeat(4), "hex");

    expect(read(CSRF, bytes).gateOptions.csrf?.secrets).toEqual([String(bytes).trim()]);
  });

  it("may hold a signing key in UTF-16", async () => {
    const pem = privateKey.export({ type: "pkcs8", format: "pem" });

    const { signer } = read(ASSERTIONS, Buffer.from(`\ufeff${pem}`, "utf16le"));

    expect(await signer?.publicKeys).toEqual(await read(ASSERTIONS, pem).signer?.publicKeys);
  });

  it.each([
    [
      "it is encrypted with a passphrase",
      privateKey.export({ type: "pkcs8", format: "pem", cipher: "aes-128-cbc", passphrase: "a" }),
    ],
    ["it is binary (DER", privateKey.export({ type: "pkcs8", format: "der" })],
    [
      "its type is ed448",
      generateKeyPairSync("ed448").privateKey.export({ type: "pkcs8", format: "pem" }),
    ],
  ])("refuse a signing key because %s", (cause, content) => {
    expect(() => read(ASSERTIONS, content)).toThrow(cause);
  });
});
