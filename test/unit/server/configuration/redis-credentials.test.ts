import { writeFileSync } from "node:fs";
import { join } from "node:path";

import { type Log, silentLog } from "#server/base/log.ts";
import { PasswordFileError, redisCredentials } from "#server/configuration/redis-credentials.ts";
import { CertificateError } from "#server/transport/certificate-files.ts";
import { beforeEach, describe, expect, it } from "vitest";

import { testFolder } from "../../../kit/process/test-folder.ts";

let folder = "";
let passwordPath = "";

beforeEach(() => {
  folder = testFolder();
  passwordPath = join(folder, "password");
});

function read(text: string | Buffer, log: Log = silentLog): ReturnType<typeof redisCredentials> {
  writeFileSync(passwordPath, text);
  return redisCredentials({ passwordPath, caPath: undefined }, log);
}

describe("the credentials for Redis (S-49)", () => {
  it.each([
    ["hunter2", "hunter2"],
    ["hunter2\n", "hunter2"],
    ["hunter2\r\n", "hunter2"],
    ["\ufeffhunter2\r\n", "hunter2"],
    ["\nhunter2\n \n", "hunter2"],
    [Buffer.from("\ufeffhunter2\r\n", "utf16le"), "hunter2"],
    [" with spaces: and colons ", "with spaces: and colons"],
  ])("read the file content %j as the password %j", (text, password) => {
    expect(read(text)().password).toBe(password);
  });

  it.each([
    ["is empty", ""],
    ["holds only a line end", "\n"],
    ["holds two lines", "hunter2\nhunter3\n"],
    ["is UTF-16 without a byte-order mark", Buffer.from("hunter2", "utf16le")],
    ["is larger than a password", "h".repeat(16_385)],
  ])("are rejected at startup, without quoting the password file, if it %s", (_, text) => {
    function reading(): void {
      read(text);
    }

    expect(reading).toThrow(PasswordFileError);
    expect(reading).not.toThrow(/hunter|hhh/);
  });

  it("are rejected at startup with ENOENT if the password file is missing", () => {
    const missing = { passwordPath: join(folder, "missing"), caPath: undefined };

    expect(() => redisCredentials(missing, silentLog)).toThrow(
      /cannot be read \(ENOENT\): no such file or directory$/,
    );
  });

  it("do not show a password that was given in place of its path", () => {
    const pasted = { passwordPath: "hunter2", caPath: undefined };

    expect(() => redisCredentials(pasted, silentLog)).toThrow(
      /^Cannot use the file that COATCHECK_REDIS_PASSWORD_FILE names: it cannot be read \(ENOENT\): no such file or directory$/,
    );
  });

  it("are rejected at startup if the CA file contains no certificate", () => {
    writeFileSync(passwordPath, "no certificate");
    const files = { passwordPath: undefined, caPath: passwordPath };

    expect(() => redisCredentials(files, silentLog)).toThrow(CertificateError);
  });

  it("are reread on every use; an invalid file is logged once and the previous password is kept", () => {
    const lines: unknown[] = [];
    const log: Log = { ...silentLog, error: (fields, message) => lines.push([fields, message]) };
    const credentials = read("first", log);

    writeFileSync(passwordPath, "second");
    const afterRotation = credentials().password;
    writeFileSync(passwordPath, "");
    credentials();
    const afterInvalidFile = credentials().password;

    expect([afterRotation, afterInvalidFile]).toEqual(["second", "second"]);
    expect(lines).toEqual([
      [
        {
          why: `Cannot use ${passwordPath}: it must contain one line with the Redis password, but is empty`,
        },
        "a Redis password or certificate file was rejected, so its previous content stays in use; fix the file",
      ],
    ]);
    expect(JSON.stringify(lines)).not.toMatch(/"(first|second)/);
  });

  it("are empty if no file is configured, so the URL's password applies", () => {
    const none = redisCredentials({ passwordPath: undefined, caPath: undefined }, silentLog);

    expect(none()).toEqual({ password: undefined, tlsAuthority: undefined });
  });
});
