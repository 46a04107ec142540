import { execFileSync } from "node:child_process";
import {
  chmodSync,
  mkdirSync,
  renameSync,
  rmSync,
  statSync,
  symlinkSync,
  utimesSync,
  writeFileSync,
} from "node:fs";
import { join } from "node:path";

import { systemClock } from "#server/base/clock.ts";
import { Reloadable } from "#server/base/reloadable.ts";
import { openSettings } from "#server/configuration/live-settings.ts";
import { redisCredentials } from "#server/configuration/redis-credentials.ts";
import type { Settings } from "#server/configuration/settings.ts";
import { readSettings } from "#server/edge/settings.ts";
import { afterEach, beforeEach, describe, expect, it, vi } from "vitest";

import { testFolder } from "../../../kit/process/test-folder.ts";
import { CollectedLog } from "../../../kit/telemetry/collected-log.ts";
import { eventually } from "../../../kit/time/eventually.ts";
import { ManualClock } from "../../../kit/time/manual-clock.ts";

const RELOADED = "the configuration was reloaded";
const NOBODY = 65_534;

let folder: string;
let log: CollectedLog;
let clock: ManualClock;

beforeEach(() => {
  folder = testFolder();
  log = new CollectedLog();
  clock = new ManualClock();
  vi.spyOn(systemClock, "setTimer").mockImplementation(clock.setTimer.bind(clock));
});

afterEach(() => {
  vi.restoreAllMocks();
});

function pathOf(name: string): string {
  return join(folder, name);
}

function keyOf(seed: string): string {
  return Buffer.alloc(32, seed).toString("base64");
}

/** Replaces a file by a rename, whose new inode shows even within one tick of the file's clock. */
function write(name: string, text = keyOf(name)): void {
  writeFileSync(pathOf("temporary"), text);
  renameSync(pathOf("temporary"), pathOf(name));
}

/** Runs several polls, and returns the causes and messages logged since the last call. */
async function poll(): Promise<unknown[]> {
  await clock.advanceAsync(10_000);
  return log.entries.splice(0).map(({ fields, message }) => {
    return fields["why"] ?? fields["doubt"] ?? message;
  });
}

function one(text: string): unknown[] {
  return [expect.stringContaining(text)];
}

/** Runs `action` as a user to whom file permissions apply. */
async function unprivileged(action: () => Promise<void>): Promise<void> {
  const isRoot = process.geteuid?.() === 0;
  if (isRoot) {
    chmodSync(folder, 0o777);
    process.seteuid?.(NOBODY);
  }
  try {
    await action();
  } finally {
    if (isRoot) process.seteuid?.(0);
  }
}

describe.each(["delegation", "encryption"] as const)("a file of %s.keys", (section) => {
  function configure(...ids: string[]): void {
    const keys = ids.map((id) => ({ id, file: pathOf(id) }));
    write("coatcheck.yaml", JSON.stringify({ [section]: { keys, write_key: ids[0] } }));
  }

  function start(): Reloadable<Settings> {
    write("old");
    configure("old");
    const settings = openSettings({ path: pathOf("coatcheck.yaml"), policies: {}, log });
    settings.start();
    return settings;
  }

  function keysOf({ current }: Reloadable<Settings>): string[] {
    const { keys } = section === "delegation" ? current.delegation : current.keyring;
    return Array.from(keys.values(), (key) => key.export().toString("base64"));
  }

  it("is logged once for each change or signal until it is repaired, and then loaded", async () => {
    const settings = start();

    configure("new");
    expect(await poll()).toEqual(one("ENOENT"));
    settings.reload();
    expect(await poll()).toEqual(one("ENOENT"));
    write("new", "short");
    settings.reload();
    expect(await poll()).toEqual(one("but has 5 characters"));
    write("new", "wrong");
    expect(await poll()).toEqual(one("but has 5 characters"));
    expect(keysOf(settings)).toEqual([keyOf("old")]);

    write("new");
    expect(await poll()).toEqual([RELOADED]);
    expect(keysOf(settings)).toEqual([keyOf("new")]);
  });

  it("that still holds the removed key is rejected under a new id, until the new key arrives", async () => {
    const settings = start();

    write("new", keyOf("old"));
    configure("new");
    expect(await poll()).toEqual(one("still holds the key that this change removes"));

    write("new");
    expect(await poll()).toEqual([RELOADED]);
    expect(keysOf(settings)).toEqual([keyOf("new")]);
  });

  it("is loaded after a chmod alone", async () => {
    await unprivileged(async () => {
      const settings = start();
      writeFileSync(pathOf("new"), keyOf("new"), { mode: 0 });
      configure("new");
      expect(await poll()).toEqual(one("EACCES"));

      // File times advance in ticks of a few milliseconds, which the manual clock does not await.
      const { ctimeMs } = statSync(pathOf("new"));
      await eventually(() => {
        chmodSync(pathOf("new"), 0o600);
        return statSync(pathOf("new")).ctimeMs !== ctimeMs;
      });

      expect(await poll()).toEqual([RELOADED]);
      expect(keysOf(settings)).toEqual([keyOf("new")]);
    });
  });

  it("is loaded when a directory symlink is repointed, as in a mounted Secret", async () => {
    const settings = start();
    for (const version of ["..1", "..2"]) mkdirSync(pathOf(version));
    write("..1/new", "wrong");
    write("..2/new", keyOf("new"));
    symlinkSync("..1", pathOf("..data"));
    symlinkSync("..data/new", pathOf("new"));
    configure("new");
    expect(await poll()).toEqual(one("but has 5 characters"));

    symlinkSync("..2", pathOf("..data_tmp"));
    renameSync(pathOf("..data_tmp"), pathOf("..data"));

    expect(await poll()).toEqual([RELOADED]);
    expect(keysOf(settings)).toEqual([keyOf("new")]);
  });

  it("is watched even if the load failed before it", async () => {
    const settings = start();
    configure("first", "second");
    expect(await poll()).toEqual(one("keys[0].file"));

    write("second", "wrong");
    expect(await poll()).toEqual(one("keys[0].file"));
    write("first");
    expect(await poll()).toEqual(one("keys[1].file"));
    write("second");

    expect(await poll()).toEqual([RELOADED]);
    expect(keysOf(settings)).toEqual([keyOf("first"), keyOf("second")]);
  });

  it("is rejected if its key changes, until the configuration gives it a new id", async () => {
    const settings = start();

    write("old", keyOf("new"));
    const logged = await poll();
    expect(logged).toEqual(one("the key file has changed, but the id has not"));
    expect(String(logged).includes("if the old key has leaked")).toBe(section === "delegation");
    expect(keysOf(settings)).toEqual([keyOf("old")]);

    const keys = [{ id: "new", file: pathOf("old") }];
    write("coatcheck.yaml", JSON.stringify({ [section]: { keys } }));
    expect(await poll()).toEqual([RELOADED]);
    expect(keysOf(settings)).toEqual([keyOf("new")]);
  });

  it("leaves the settings in place if it is rewritten, or deleted and restored", async () => {
    const settings = start();
    const { current } = settings;

    write("old");
    settings.reload();
    expect(await poll()).toEqual([]);
    rmSync(pathOf("old"));
    expect(await poll()).toEqual(one("ENOENT"));
    write("old");
    expect(await poll()).toEqual([RELOADED]);
    settings.reload();

    expect(await poll()).toEqual([]);
    expect(settings.current).toBe(current);
  });

  it("is watched again after a rejected configuration is undone", async () => {
    start();
    configure("new");
    await poll();
    configure("old");
    expect(await poll()).toEqual([RELOADED]);

    rmSync(pathOf("old"));

    expect(await poll()).toEqual(one("ENOENT"));
  });

  it("is logged once if it is a pipe in use, or too large", async () => {
    start();
    execFileSync("mkfifo", [pathOf("new")]);
    configure("new");
    expect(await poll()).toEqual(one("must be a regular file"));
    utimesSync(pathOf("new"), 1, 1);
    expect(await poll()).toEqual([]);

    write("new", "x".repeat(5_000_000));

    expect(await poll()).toEqual(one("has 5000000 bytes"));
  });
});

it("an unreadable first delegation key is reported on each signal, and used once it arrives", async () => {
  write("coatcheck.yaml", "delegation: { keys: [{ id: late, file: late }], write_key: late }");
  const settings = openSettings({ path: pathOf("coatcheck.yaml"), policies: {}, log });
  settings.start();
  expect(await poll()).toEqual(one("turned off"));
  settings.reload();
  expect(await poll()).toEqual([...one("turned off"), RELOADED]);
  mkdirSync(pathOf("late"));
  expect(await poll()).toEqual([...one("must be a regular file"), RELOADED]);
  rmSync(pathOf("late"), { recursive: true });
  write("late", "x".repeat(2000));
  expect(await poll()).toEqual([...one("has 2000 bytes"), RELOADED]);
  settings.reload();
  expect(await poll()).toEqual([...one("has 2000 bytes"), RELOADED]);

  write("late");

  expect(await poll()).toEqual([RELOADED]);
  expect(settings.current.delegation.writeKey?.id).toBe("late");
});

it("the edge watches all of its files, even if the first is missing", () => {
  const text = JSON.stringify({
    tenant: "acme",
    rules: { user: {} },
    assertions: { issuer: "https://shop.example", key_files: ["a", "b"] },
    csrf: { secret_files: ["c"] },
    express_session: { secret_files: ["d"] },
  });
  const watched: string[] = [];

  expect(() => readSettings(text, pathOf, (path) => watched.push(path))).toThrow("key_files[0]");

  expect(watched).toEqual(["a", "b", "c", "d"].map(pathOf));
});

it("a Redis password file is logged once for each change or signal", async () => {
  write("password", "secret");
  const credentials = redisCredentials(
    { passwordPath: pathOf("password"), caPath: undefined },
    log,
  );

  for (const text of ["", "\n"]) {
    write("password", text);
    expect([credentials().password, credentials().password]).toEqual(["secret", "secret"]);
    expect(await poll()).toEqual(one("is empty"));
  }
  credentials.reload();

  expect(await poll()).toEqual(one("is empty"));
});

it("a poll does not read the files again after a signal has loaded their change", async () => {
  const read = vi.fn(() => "value");
  const files = new Reloadable("", { paths: () => [pathOf("file")], read });
  files.watch();

  write("file");
  files.reload();
  await poll();

  expect(read).toHaveBeenCalledOnce();
});
