import { execFileSync } from "node:child_process";
import * as fs from "node:fs";
import { type FileHandle, open } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";

import { JournalDirectory } from "#server/store/redis/journal/journal-directory.ts";
import { Journal } from "#server/store/redis/journal/journal.ts";
import { eventsOf, SEGMENT_BYTES, summarize } from "#server/store/redis/journal/segment.ts";
import { afterEach, beforeEach, describe, expect, it, onTestFinished, vi } from "vitest";

import { CollectedLog } from "../../../../../kit/telemetry/collected-log.ts";
import { eventually } from "../../../../../kit/time/eventually.ts";
import { ManualClock } from "../../../../../kit/time/manual-clock.ts";

const HOUR_MS = 3_600_000;
const LIFETIME_MS = 12 * HOUR_MS;

let root: string;
let path: string;
let clock: ManualClock;
let log: CollectedLog;
const journals: Journal[] = [];

beforeEach(() => {
  root = fs.mkdtempSync(join(tmpdir(), "coatcheck-journal-"));
  path = join(root, "journal");
  clock = new ManualClock();
  log = new CollectedLog();
});

afterEach(async () => {
  for (const journal of journals.splice(0)) await journal.close();
  fs.rmSync(root, { recursive: true });
});

type StartOptions = Partial<ConstructorParameters<typeof Journal>[0]> & { namespace?: string };

async function start({ namespace = "cc:", ...options }: StartOptions = {}) {
  const journal = new Journal({
    ...{ clock, log, directory: new JournalDirectory(path, namespace) },
    ...{ bytesMax: Infinity, storeNowMs: () => clock.wallMs(), isReplaying: () => false },
    ...options,
  });
  await journal.start();
  journals.push(journal);
  journal.updateState({ lifetimeMs: LIFETIME_MS });
  await journal.flushed();
  return journal;
}

async function append(journal: Journal, sequence: number, bytes = 0) {
  const revision = { partition: 3, generation: 7, sequence };
  journal.append({ revision, atMs: clock.wallMs(), effect: { event: "e".repeat(bytes) } });
  await journal.flushed();
}

function files(ending: string) {
  return fs
    .readdirSync(path)
    .filter((name) => name.endsWith(ending))
    .map((name) => join(path, name));
}

function sequences() {
  return files(".journal")
    .flatMap((file) => eventsOf(fs.readFileSync(file, "utf8"), 3, [0, Infinity]))
    .map(({ revision }) => revision.sequence)
    .sort((one, other) => one - other);
}

describe("a segment", () => {
  // Later releases must read this text unchanged.
  const STORED = fs.readFileSync(new URL("stored.journal", import.meta.url), "utf8");

  it("that an earlier release stored is read whole", () => {
    expect(summarize(STORED)).toEqual({
      lines: 4,
      latest: [
        { partition: 3, generation: 1_798_000_000_000_000, sequence: 2, atMs: 1_798_000_002_000 },
      ],
      newestMs: 1_798_000_002_000,
      receipts: [{ name: "cc.1-a.journal", lines: 9, newestMs: 1, untilMs: 2 }],
      isDamaged: false,
      state: {
        sinceMs: 1_798_000_000_000,
        lifetimeMs: LIFETIME_MS,
        deploymentIds: ["d"],
        incidents: { 3: { rank: 5, mode: "1798003600000 - 1 0" } },
      },
    });
    expect(eventsOf(STORED, 3, [0, 3]).map(({ effect }) => effect)).toMatchObject([
      { session: "03abc" },
      { scope: "subject", tenant_id: "Zürich" },
    ]);
  });

  it("loses only the unfinished line if a write is torn at any byte", () => {
    const bytes = Buffer.from(STORED);
    for (let length = 0; length < bytes.length; length += 1) {
      const text = Buffer.concat([bytes.subarray(0, length), Buffer.alloc(length % 3)]).toString();
      const lines = text.match(/\n/g)?.length ?? 0;

      expect(summarize(text)).toMatchObject({ lines, isDamaged: false });
      expect(eventsOf(text, 3, [0, 3])).toHaveLength(Math.min(2, Math.max(0, lines - 1)));
    }
  });

  it("is damaged if any byte before its last changes", () => {
    for (let index = 0; index < Buffer.byteLength(STORED) - 1; index += 1) {
      const bytes = Buffer.from(STORED);
      bytes.writeUInt8(bytes.readUInt8(index) ^ 1, index);

      expect(summarize(bytes.toString()).isDamaged, `byte ${index}`).toBe(true);
    }
  });
});

describe("the journal", () => {
  it("continues after a torn write, and stays complete", async () => {
    await append(await start(), 1);
    fs.appendFileSync(files(".journal")[0] ?? "", '00000000 3 7 2 1 {"eve');

    const journal = await start();
    await append(journal, 3);

    expect(sequences()).toEqual([1, 3]);
    expect(journal.health().isIncomplete).toBe(false);
    expect(log.entries).toEqual([]);
  });

  it("is incomplete if a line is damaged, and names the file", async () => {
    await append(await start(), 1);
    const [file = ""] = files(".journal");
    fs.writeFileSync(file, fs.readFileSync(file, "utf8").replace(" 3 7 1 ", " 3 7 9 "));

    expect((await start()).health().isIncomplete).toBe(true);
    expect(log.entries[0]?.fields).toEqual({ cause: `${file.slice(path.length + 1)} is damaged` });
  });

  it.each([
    [
      "missing",
      (file: string) => {
        fs.rmSync(file);
      },
    ],
    [
      "truncated",
      (file: string) => {
        fs.truncateSync(file, fs.statSync(file).size - 1);
      },
    ],
  ])(
    "is incomplete if a file is %s after a shutdown, until it would expire",
    async (defect, damage) => {
      await append(await start(), 1);
      const [file = ""] = files(".journal");
      await journals.pop()?.close();

      damage(file);

      expect((await start()).health().isIncomplete).toBe(true);
      expect(log.entries[0]?.fields).toEqual({
        cause: `${file.slice(path.length + 1)} is ${defect}`,
      });
      clock.advance(LIFETIME_MS);
      expect((await start()).health().isIncomplete).toBe(false);
    },
  );

  it("is incomplete if all files but the newest are missing after two crashes", async () => {
    await append(await start(), 1);
    clock.stepWall(1);
    await start();
    const older = files(".journal");
    clock.stepWall(1);
    await start();

    for (const file of older) fs.rmSync(file);

    expect((await start()).health().isIncomplete).toBe(true);
  });

  it("ignores the files of another namespace", async () => {
    await append(await start({ namespace: "cc.eu:" }), 1);

    expect((await new JournalDirectory(path, "cc:").scan()).segments).toEqual([]);
  });

  it("deletes an event after the longest session lifetime, and keeps its own state", async () => {
    const journal = await start();
    const { sinceMs } = journal;
    await append(journal, 1);
    clock.advance(LIFETIME_MS - 1);
    await append(journal, 2);
    await start();
    expect(sequences()).toEqual([1, 2]);

    clock.advance(2);
    const later = await start();

    await eventually(() => sequences().join() === "2");
    expect(later.sinceMs).toBe(sinceMs);
    expect(later.health().isIncomplete).toBe(false);
  });

  it("deletes nothing if only one of the two clocks jumps forward", async () => {
    const startMs = clock.wallMs();
    await append(await start(), 1);
    await journals.pop()?.close();

    await start({ storeNowMs: () => startMs + 10 * LIFETIME_MS });
    await journals.pop()?.close();
    clock.stepWall(10 * LIFETIME_MS);
    await start({ storeNowMs: () => startMs });

    expect(sequences()).toEqual([1]);
  });

  it("drops its oldest events at the size limit, and is incomplete until they would expire", async () => {
    const journal = await start({ bytesMax: 4 * SEGMENT_BYTES });
    for (let sequence = 1; sequence <= 80; sequence += 1) {
      await append(journal, sequence, SEGMENT_BYTES / 8);
      clock.advance(1);
    }
    await eventually(() => journal.health().isIncomplete);
    await journal.close();

    const bytes = files("").reduce((sum, file) => sum + fs.statSync(file).size, 0);
    expect(bytes).toBeLessThanOrEqual(4 * SEGMENT_BYTES);
    expect(sequences().slice(-16)).toEqual(Array.from({ length: 16 }, (_, index) => 65 + index));
    expect((await start()).health().isIncomplete).toBe(true);
    await journals.pop()?.close();
    clock.advance(LIFETIME_MS);
    expect((await start()).health().isIncomplete).toBe(false);
  });

  it("flushes the marker and its directory before it deletes an event", async () => {
    await append(await start(), 1, 4 * SEGMENT_BYTES);
    const [oldest = ""] = files(".journal");
    clock.advance(1);
    await journals.pop()?.close();
    const handle = await open(root);
    await handle.close();
    const flushed: number[] = [];
    const prototype = Object.getPrototypeOf(handle) as FileHandle;
    const spy = vi.spyOn(prototype, "sync").mockImplementation(function (this: FileHandle) {
      fs.fsyncSync(this.fd);
      const isBetween = files(".incomplete").length > 0 && fs.existsSync(oldest);
      if (isBetween) flushed.push(fs.fstatSync(this.fd).ino);
      return Promise.resolve();
    });
    onTestFinished(() => {
      spy.mockRestore();
    });

    await start({ bytesMax: 4 * SEGMENT_BYTES });

    expect(sequences()).toEqual([]);
    expect(flushed).toEqual([...files(".incomplete"), path].map((each) => fs.statSync(each).ino));
  });

  it("lets a revocation return if a write fails, and marks the loss once it can", async () => {
    const journal = await start();
    fs.renameSync(path, `${path}.aside`);
    fs.writeFileSync(path, "");
    clock.stepWall(HOUR_MS);

    await append(journal, 1);

    expect(journal.health().isIncomplete).toBe(true);
    expect(log.entries[0]).toMatchObject({ fields: { cause: "a write failed with ENOTDIR" } });
    fs.rmSync(path);
    fs.renameSync(`${path}.aside`, path);
    await append(journal, 2);
    await journal.close();
    expect(sequences()).toEqual([2]);
    expect((await start()).health().isIncomplete).toBe(true);
  });

  it("notices that its directory was deleted, and writes on", async () => {
    const journal = await start();
    fs.rmSync(path, { recursive: true });

    clock.advance(60_000);
    await eventually(() => files(".incomplete").length === 1);
    await append(journal, 1);

    expect(journal.health().isIncomplete).toBe(true);
    expect(sequences()).toEqual([1]);
  });

  it("lets revocations return while the disk hangs, and is incomplete until it has caught up", async () => {
    const journal = await start();
    const fifo = join(root, "fifo");
    execFileSync("mkfifo", [fifo]);
    // Opening a FIFO blocks a thread. With all four blocked, no file operation makes progress.
    const blocked = Array.from({ length: 4 }, () => open(fifo, "r"));
    try {
      const first = append(journal, 1);
      await clock.advanceAsync(1_000);
      await first;
      await append(journal, 2);

      expect(sequences()).toEqual([]);
      expect(journal.health().isIncomplete).toBe(true);
    } finally {
      const writer = fs.openSync(fifo, "r+");
      for (const file of await Promise.all(blocked)) await file.close();
      fs.closeSync(writer);
    }

    await eventually(() => !journal.health().isIncomplete && files(".incomplete").length === 0);
    expect(sequences()).toEqual([1, 2]);
  });

  it("refuses to start if its path is not a directory", async () => {
    fs.writeFileSync(path, "");

    await expect(start()).rejects.toThrow(/Cannot use .* for the revocation journal \(EEXIST\)/);
  });
});
