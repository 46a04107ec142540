import { entriesAfter, type LogPage } from "#server/revocations/log/event-frame.ts";
import type { RingEntry } from "#server/revocations/log/event-ring.ts";
import { LogReader } from "#server/revocations/log/log-reader.ts";
import type { Revision } from "#server/session/revision.ts";
import type { PullResult, RevocationLog } from "#server/store/revocation-log.ts";
import { StoreBehindError, StoreUnavailableError } from "#server/store/store-error.ts";
import { describe, expect, it } from "vitest";

import { FIRST_GENERATION, ScriptedLog } from "../scripted-log.ts";

function at(sequence: number, generation = FIRST_GENERATION): Revision {
  return { partition: 0, generation, sequence };
}

function entry(revision: Revision): RingEntry {
  return { revision, atMs: 0, tenantId: "acme", bytes: new Uint8Array() };
}

function readerOf(log: RevocationLog): LogReader {
  return new LogReader(0, { log, toEntry: ({ revision }) => entry(revision) });
}

describe("LogReader", () => {
  it("shares one read among requests for the same page", async () => {
    const log = new ScriptedLog();
    log.appendMany(0, 300);
    const reader = readerOf(log);

    const pages = await Promise.all([
      reader.read(at(3), "a"),
      reader.read(at(3), "a"),
      reader.read(at(4), "a"),
    ]);

    expect(log.pulls).toHaveLength(2);
    expect(pages[0]).toBe(pages[1]);
    expect(pages[0].entries).toHaveLength(256);
  });

  it("lets a caller have no more reads in flight than remain for other callers", async () => {
    const log = new ScriptedLog();
    log.appendMany(0, 100);
    log.held.add(0);
    const reader = readerOf(log);
    function requestPages(caller: string, first: number, count: number) {
      return Array.from({ length: count }, (_, index) => reader.read(at(first + index), caller));
    }

    const flood = requestPages("a", 0, 16);
    await expect(reader.read(at(50), "a")).rejects.toThrow(StoreUnavailableError);
    const others = [
      ...requestPages("b", 20, 8),
      ...requestPages("c", 30, 4),
      ...requestPages("d", 40, 2),
    ];
    await expect(reader.read(at(50), "b")).rejects.toThrow(StoreUnavailableError);

    log.releaseHeld();
    expect(await Promise.all([...flood, ...others])).toHaveLength(30);
    expect((await reader.read(at(50), "a")).entries).toHaveLength(50);
  });

  it("keeps the last 32 pages and no more", async () => {
    const log = new ScriptedLog();
    log.appendMany(0, 40);
    const reader = readerOf(log);

    for (let index = 0; index < 33; index += 1) await reader.read(at(39 - index), "a");

    // Page 39 held only one event and was evicted first. Page 38 still covers its start.
    expect(reader.cached(at(7))?.entries).toHaveLength(33);
    expect(reader.cached(at(6))).toBeUndefined();
  });

  it("discards the pages of a lost timeline, including one that is still being read", async () => {
    const log = new ScriptedLog();
    log.appendMany(0, 10);
    const reader = readerOf(log);
    await reader.read(at(3), "a");
    log.held.add(0);
    const late = reader.read(at(4), "a");

    reader.clear();
    log.releaseHeld();
    await late;

    expect(reader.cached(at(3))).toBeUndefined();
    expect(reader.cached(at(4))).toBeUndefined();
  });

  it("reads events older than the ring buffer with pullHistory, which delays no revocation", async () => {
    const result: PullResult = { head: at(9), verdict: "continue", events: [], through: at(9) };
    const log: RevocationLog = {
      pull: () => Promise.reject(new Error("It was asked for the head")),
      pullHistory: () => Promise.resolve(result),
      onNotification: () => () => undefined,
    };

    expect((await readerOf(log).read(at(5), "a")).through).toEqual(at(9));
  });

  it("rejects if the log is behind the cursor", async () => {
    await expect(readerOf(new ScriptedLog()).read(at(1), "a")).rejects.toThrow(StoreBehindError);
  });

  it("rejects a page that makes no progress", async () => {
    const stuck: PullResult = { head: at(9), verdict: "continue", events: [], through: at(5) };
    const log: RevocationLog = {
      pull: () => Promise.resolve(stuck),
      pullHistory: () => Promise.resolve(stuck),
      onNotification: () => () => undefined,
    };

    await expect(readerOf(log).read(at(5), "a")).rejects.toThrow(StoreBehindError);
  });
});

describe("entriesAfter", () => {
  const later = FIRST_GENERATION + 1;
  const page: LogPage = {
    from: at(10),
    through: at(2, later),
    head: at(2, later),
    verdict: "continue",
    // Of the old generation only 11 survived.
    entries: [entry(at(11)), entry(at(1, later)), entry(at(2, later))],
  };

  it("returns the entries after the page's start or after one of its events", () => {
    expect(entriesAfter(page, at(10))).toHaveLength(3);
    expect(entriesAfter(page, at(11))).toHaveLength(2);
    expect(entriesAfter(page, at(1, later))).toHaveLength(1);
  });

  it("returns undefined for a cursor on a lost timeline, even between two events", () => {
    expect(entriesAfter(page, at(12))).toBeUndefined();
    expect(entriesAfter(page, at(0, later))).toBeUndefined();
  });

  it("returns undefined for a cursor outside the page", () => {
    expect(entriesAfter(page, at(9))).toBeUndefined();
    expect(entriesAfter(page, at(2, later))).toBeUndefined();
  });

  it("serves only its own start if that position could not be resumed", () => {
    const reset: LogPage = { ...page, verdict: "too-old", entries: [] };

    expect(entriesAfter(reset, at(10))).toEqual([]);
    expect(entriesAfter(reset, at(11))).toBeUndefined();
  });
});
