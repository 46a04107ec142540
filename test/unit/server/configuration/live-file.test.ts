import { execFileSync } from "node:child_process";
import {
  closeSync,
  mkdirSync,
  mkdtempSync,
  openSync,
  renameSync,
  rmSync,
  symlinkSync,
  truncateSync,
  writeFileSync,
  writeSync,
} from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";

import type { Reloadable } from "#server/base/reloadable.ts";
import { openLiveFile } from "#server/configuration/live-file.ts";
import { FILE_BYTES_MAX, parseConfigurationFile } from "#server/configuration/read-file.ts";
import { afterEach, beforeEach, describe, expect, it } from "vitest";

import { eventually } from "../../../kit/time/eventually.ts";

const GOOD = "tenants: [{ id: first }]\n";
const NEXT = "tenants: [{ id: second }]\n";

let folder: string;
let path: string;
let files: Reloadable<string>[];
let lines: string[];
let changes: string[];

beforeEach(() => {
  folder = mkdtempSync(join(tmpdir(), "coatcheck-live-"));
  path = join(folder, "coatcheck.yaml");
  files = [];
  lines = [];
  changes = [];
});

afterEach(() => {
  for (const file of files) file.stop();
  rmSync(folder, { recursive: true, force: true });
});

/** Watches the file, and uses the id of its tenant as the settings. */
function open(): Reloadable<string> {
  const file: Reloadable<string> = openLiveFile<string>({
    path,
    build: (text) =>
      parseConfigurationFile(text)
        .tenants.map(({ id }) => id)
        .join(),
    onChange: () => void changes.push(file.current),
    log: {
      debug: () => undefined,
      info: (_, message) => void lines.push(message),
      warn: () => undefined,
      error: ({ why }, message) => void lines.push(`${message}: ${String(why)}`),
    },
  });
  files.push(file);
  return file;
}

function writeAndOpen(text = GOOD): Reloadable<string> {
  writeFileSync(path, text);
  return open();
}

describe("openLiveFile", () => {
  it("replaces the settings atomically and then calls onChange", () => {
    const file = writeAndOpen();
    writeFileSync(path, NEXT);

    file.reload();

    expect(file.current).toBe("second");
    expect(changes).toEqual(["second"]);
    expect(lines).toEqual(["the configuration was reloaded"]);
  });

  it("logs nothing when an unchanged file is reloaded", () => {
    const file = writeAndOpen();

    for (let signal = 0; signal < 1000; signal += 1) file.reload();

    expect([lines, changes]).toEqual([[], []]);
  });

  it("logs an invalid file once for each signal, and loads it after it is fixed", () => {
    const file = writeAndOpen();

    writeFileSync(path, "tenants: 1");
    for (let signal = 0; signal < 3; signal += 1) {
      file.reload();
      file.refresh();
    }
    expect([file.current, lines.length, changes]).toEqual(["first", 3, []]);
    writeFileSync(path, NEXT);
    file.reload();

    expect(file.current).toBe("second");
  });

  const unreadable: [string, () => void, string][] = [
    ["gone", () => undefined, "it cannot be read (ENOENT): no such file or directory"],
    [
      "a folder",
      () => {
        mkdirSync(path);
      },
      "it must be a regular file",
    ],
    [
      "a pipe without a writer",
      () => {
        execFileSync("mkfifo", [path]);
      },
      "it must be a regular file",
    ],
    [
      "a device without an end",
      () => {
        symlinkSync("/dev/zero", path);
      },
      "it must be a regular file",
    ],
    [
      "a link to itself",
      () => {
        symlinkSync(path, path);
      },
      "it cannot be read (ELOOP): too many symbolic links encountered",
    ],
    [
      "10 MB",
      () => {
        writeFileSync(path, "");
        truncateSync(path, 10_000_000);
      },
      `it has 10000000 bytes and must have at most ${FILE_BYTES_MAX}`,
    ],
    [
      "empty, as while it is written",
      () => {
        writeFileSync(path, " \n");
      },
      "it is empty",
    ],
  ];

  it.each(unreadable)("keeps the previous settings if the file is %s", (_, breakFile, why) => {
    const file = writeAndOpen();
    rmSync(path);
    breakFile();

    file.reload();

    expect(file.current).toBe("first");
    expect(lines).toEqual([
      `the configuration file was rejected, so the previous configuration stays in effect; fix the file to reload it: Cannot use ${path}: ${why}`,
    ]);
  });

  it.each(unreadable.slice(0, -1))("throws at startup if the file is %s", (_, breakFile, why) => {
    breakFile();

    expect(open).toThrow(`Cannot use ${path}: ${why}`);
  });

  it("keeps the previous settings if only comments are left in the file", () => {
    const file = writeAndOpen();
    writeFileSync(path, "\ufeff# The tenants\n---\n  # tenants: []\n");

    file.reload();

    expect(file.current).toBe("first");
    expect(lines).toEqual([expect.stringContaining("it is empty")]);
  });

  it.each(["utf8", "utf16le"] as const)("reads %s with a byte-order mark and CRLF", (encoding) => {
    writeFileSync(path, "\ufefftenants:\r\n  - id: zürich\r\n", encoding);

    expect(open().current).toBe("zürich");
  });

  it("rejects Latin-1 in a value with the line number, and ignores it in a comment", () => {
    writeFileSync(path, "# für\ndenied_attributes:\n  - contraseña\n", "latin1");

    expect(open).toThrow("line 3 has bytes that are not UTF-8");
  });

  it("detects a change between the first read and the first poll", () => {
    const file = writeAndOpen();
    writeFileSync(path, NEXT);

    file.start();

    expect(file.current).toBe("second");
  });

  it("reloads a file that is replaced by a rename", async () => {
    const file = writeAndOpen();
    file.start();

    writeFileSync(`${path}.new`, NEXT);
    renameSync(`${path}.new`, path);

    await eventually(() => file.current === "second");
  });

  it("reloads when a directory symlink is repointed, as in a mounted ConfigMap", async () => {
    for (const [version, text] of Object.entries({ "..1": GOOD, "..2": NEXT })) {
      mkdirSync(join(folder, version));
      writeFileSync(join(folder, version, "coatcheck.yaml"), text);
    }
    symlinkSync("..1", join(folder, "..data"));
    symlinkSync(join("..data", "coatcheck.yaml"), path);
    const file = open();
    file.start();

    symlinkSync("..2", join(folder, "..data_tmp"));
    renameSync(join(folder, "..data_tmp"), join(folder, "..data"));
    rmSync(join(folder, "..1"), { recursive: true });

    await eventually(() => file.current === "second");
    expect(lines).toEqual(["the configuration was reloaded"]);
  });

  it("keeps watching a file that is temporarily unreadable", async () => {
    const file = writeAndOpen();
    file.start();

    rmSync(path);
    symlinkSync(path, path);
    await eventually(() => lines.some((line) => line.includes("ELOOP")));
    rmSync(path);
    writeFileSync(path, NEXT);

    await eventually(() => file.current === "second");
  });

  it("does not load a file that is still being written in place", async () => {
    const ids = Array.from({ length: 30 }, (_, index) => `tenant-${index}`);
    const file = writeAndOpen();
    file.start();

    const descriptor = openSync(path, "w");
    writeSync(descriptor, "tenants:\n");
    let next = 0;
    // The write takes longer than a poll interval, and every partial file is a valid configuration.
    await eventually(
      () => {
        if (next < ids.length) writeSync(descriptor, `  - id: ${ids[next] ?? ""}\n`);
        next += 1;
        return next >= ids.length;
      },
      { intervalMs: 100 },
    );
    closeSync(descriptor);

    await eventually(() => changes.length > 0);
    expect(changes).toEqual([ids.join()]);
  });
});
