import { generateKeyPairSync } from "node:crypto";
import { writeFileSync } from "node:fs";
import { join } from "node:path";

import { type EdgeSettings, readSettings } from "#server/edge/settings.ts";
import { describe, expect, it } from "vitest";

import { suiteDeployment } from "../../kit/deployment/vitest.ts";

const SECRET = "s".repeat(32);
const CSRF = "csrf: { secret_files: [file] }";
const ASSERTIONS = "assertions: { issuer: a, key_files: [file] }";
const EXPRESS = "express_session: { secret_files: [file] }";
const TAIL = "\ufffd\r\ufffdA\r\n\u0003\ufffd".repeat(4);
const folder = suiteDeployment().folder();
const { privateKey } = generateKeyPairSync("ed25519");

function read(section: string, content: string | Buffer): EdgeSettings {
  writeFileSync(join(folder, "file"), content);
  return readSettings(`tenant: a\nrules: {}\n${section}`, (name) => join(folder, name));
}

/** Returns `start`, followed by bytes that `TAIL` is the reading of. */
function binary(start: string): Buffer {
  return Buffer.from(start + "9c0de7410d0a03ff".repeat(4), "hex");
}

describe("the secret files of an edge", () => {
  it("are read without a byte-order mark and the space around them", () => {
    expect(read(CSRF, `\ufeff${SECRET} \r\n\r\n`).gateOptions.csrf?.secrets).toEqual([SECRET]);
  });

  // Each key is the one that earlier releases sign with, so that their cookies stay valid.
  it.each([
    ["UTF-16LE", Buffer.from(`\ufeff${SECRET}\r\n`, "utf16le"), SECRET],
    ["UTF-16BE", Buffer.from(`\ufeff${SECRET}é\r\n`, "utf16le").swap16(), `${SECRET}é`],
    ["several lines", Buffer.from(`${SECRET}\r\n${SECRET}\r\n`), `${SECRET}\r\n${SECRET}`],
    ["random bytes", binary("9c"), `\ufffd${TAIL}`],
    ["random bytes that begin like UTF-16LE", binary("fffe"), `\ufffd\ufffd${TAIL}`],
    ["random bytes that begin like UTF-16BE", binary("feff"), `\ufffd\ufffd${TAIL}`],
    ["random bytes that begin like UTF-8", binary("efbbbf"), TAIL],
    ["random bytes that begin with white space", binary("0d0a41"), `A${TAIL}`],
    ["random bytes with zeros", binary("41004200"), `A\0B\0${TAIL}`],
  ])("give one key for %s", (_name, bytes, key) => {
    expect(read(CSRF, bytes).gateOptions.csrf?.secrets).toEqual([key]);
  });

  it.each([
    ["csrf.secret_files", CSRF, Buffer.from(`${SECRET}\r\n`, "utf16le")],
    ["csrf.secret_files", CSRF, Buffer.from(`${SECRET}я`, "utf16le").swap16()],
    ["express_session.secret_files", EXPRESS, Buffer.from("cat", "utf16le")],
    [
      "assertions.key_files",
      ASSERTIONS,
      Buffer.from(privateKey.export({ type: "pkcs8", format: "pem" }), "utf16le"),
    ],
  ])("are refused in UTF-16 without a byte-order mark (%s)", (key, section, bytes) => {
    expect(() => read(section, bytes)).toThrow(
      new RegExp(`${key}\\[0\\]: .* without a byte-order mark does: save it as UTF-8$`),
    );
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
