import type { SyncResult } from "#server/revocations/sync/sync-result.ts";
import type { Revision } from "#server/session/revision.ts";
import { StoreUnavailableError } from "#server/store/store-error.ts";
import { describe, expect, it } from "vitest";

import { at, FIRST_GENERATION, ScriptedLog } from "../scripted-log.ts";
import { WatchBench } from "../watch-bench.ts";

function rangeOf(result: SyncResult, partition: number): SyncResult["ranges"][number] | undefined {
  return result.ranges.find(({ through }) => through.partition === partition);
}

function headOf(result: SyncResult, partition: number): Revision | undefined {
  return result.heads.find((head) => head.partition === partition);
}

describe("buildSyncResult", () => {
  it("gives a caller without a position the heads, each with a range to start from", async () => {
    const bench = await new WatchBench().start();
    bench.log.appendMany(2, 5);

    const result = await bench.sync([]);

    expect(result.heads).toHaveLength(16);
    expect(rangeOf(result, 2)).toEqual({ fromExclusive: at(2, 5), through: at(2, 5) });
    expect(result.events).toEqual([]);
    expect(result.resets.size).toBe(0);
  });

  it("gives the events after the position up to the head", async () => {
    const bench = await new WatchBench().start();
    bench.log.appendMany(2, 5);

    const result = await bench.sync([at(2, 2)]);

    expect(result.events).toHaveLength(3);
    expect(rangeOf(result, 2)).toEqual({ fromExclusive: at(2, 2), through: at(2, 5) });
    expect(headOf(result, 2)).toEqual(at(2, 5));
  });

  it("includes an event committed before the request, even without a notification (I4)", async () => {
    const bench = await new WatchBench({ pullIntervalMs: 100_000 }).start();
    bench.log.notifies = false;
    bench.log.append(2);

    const result = await bench.sync([at(2, 0)]);

    expect(result.events).toHaveLength(1);
    expect(headOf(result, 2)).toEqual(at(2, 1));
  });

  it("reads the log for a position that has left the ring", async () => {
    const bench = await new WatchBench({ ringCapacity: 16 }).start();
    bench.log.appendMany(2, 700);

    const result = await bench.sync([at(2, 0)]);

    expect(result.events).toHaveLength(700);
    expect(rangeOf(result, 2)?.through).toEqual(at(2, 700));
  });

  it("gives at most 1,000 events, and ranges that end where they end", async () => {
    const bench = await new WatchBench().start();
    bench.log.appendMany(0, 2500);
    bench.log.appendMany(1, 10);
    bench.log.appendMany(2, 2500);

    const result = await bench.sync([at(0, 0), at(1, 0), at(2, 0)]);

    expect(result.events).toHaveLength(1000);
    expect(rangeOf(result, 1)?.through).toEqual(at(1, 10));
    expect(rangeOf(result, 0)?.through).toEqual(at(0, 495));
    expect(rangeOf(result, 2)?.through).toEqual(at(2, 495));
    expect(headOf(result, 0)).toEqual(at(0, 2500));
  });

  it("reaches the head over repeated calls, returning every event once", async () => {
    const bench = await new WatchBench({ ringCapacity: 64 }).start();
    bench.log.appendMany(0, 3000);
    let position = at(0, 0);
    let events = 0;

    for (let turn = 0; turn < 4; turn += 1) {
      const result = await bench.sync([position]);
      events += result.events.length;
      position = rangeOf(result, 0)?.through ?? position;
    }

    expect(position).toEqual(at(0, 3000));
    expect(events).toBe(3000);
  });

  it("omits other tenants' events but covers them with its ranges", async () => {
    const bench = await new WatchBench().start();
    bench.log.appendMany(2, 900, { tenantId: "busy" });
    bench.log.append(2, { tenantId: "quiet" });
    bench.log.append(2, { all: true });
    bench.log.appendMany(2, 300, { tenantId: "busy" });

    const result = await bench.sync([at(2, 0)], ["quiet"]);

    expect(result.events).toHaveLength(2);
    expect(rangeOf(result, 2)?.through).toEqual(at(2, 1202));
  });

  it("counts only the caller's tenant's events towards the limit, and leaves no gap between ranges", async () => {
    const bench = await new WatchBench({ ringCapacity: 64 }).start();
    for (let event = 0; event < 1500; event += 1) {
      bench.log.append(2, { tenantId: event % 2 === 0 ? "quiet" : "busy" });
      bench.log.append(5, { tenantId: "busy" });
    }
    bench.log.appendMany(2, 900, { tenantId: "quiet" });
    await bench.pass(10);
    let position = [at(2, 0), at(5, 0)];
    const events: number[] = [];

    while (position[0]?.sequence !== 2400 || position[1]?.sequence !== 1500) {
      const result = await bench.sync(position, ["quiet"]);
      for (const [index, { partition }] of position.entries()) {
        expect(rangeOf(result, partition)?.fromExclusive).toEqual(position[index]);
      }
      events.push(result.events.length);
      position = [2, 5].map((partition) => rangeOf(result, partition)?.through ?? at(partition, 0));
    }

    // Four log pages of at most 256 reach the ring buffer: 512 events, then those in the ring.
    expect(events.every((count) => count <= 1000)).toBe(true);
    expect(events.reduce((sum, count) => sum + count, 0)).toBe(750 + 900);
  });

  it.each([
    ["trimmed", 1, "too-old"],
    ["first that is left", 2, undefined],
  ])("follows the resume rules for a position that is %s", async (_, sequence, reason) => {
    const log = new ScriptedLog(10);
    log.appendMany(0, 12);
    const bench = await new WatchBench({}, log).start();

    const result = await bench.sync([at(0, sequence)]);

    expect([...result.resets]).toEqual(reason === undefined ? [] : [[reason, [at(0, 12)]]]);
    expect(result.events).toHaveLength(reason === undefined ? 10 : 0);
    expect(rangeOf(result, 0)?.through).toEqual(at(0, 12));
  });

  it("resets a position on a lost timeline, and continues one that survived", async () => {
    const bench = await new WatchBench().start();
    bench.log.appendMany(0, 3);
    bench.log.appendMany(1, 3);
    bench.log.fork(0, 1);
    bench.log.fork(1, 0);
    bench.log.append(1);

    const result = await bench.sync([at(0, 3), at(1, 3)]);

    expect([...result.resets.keys()]).toEqual(["history-forked"]);
    expect(result.resets.get("history-forked")).toEqual([bench.log.head(0)]);
    expect(result.events).toHaveLength(1);
    expect(rangeOf(result, 1)?.through).toEqual(bench.log.head(1));
  });

  it("covers a new generation without events, so that its lease can be renewed", async () => {
    const bench = await new WatchBench().start();
    bench.log.appendMany(1, 3);
    await bench.pass(0);
    const survivingHead = bench.log.head(1);
    bench.log.fork(1, 0);

    const result = await bench.sync([survivingHead]);

    expect(headOf(result, 1)).toEqual(at(1, 0, FIRST_GENERATION + 1_000_000));
    expect(rangeOf(result, 1)).toEqual({
      fromExclusive: survivingHead,
      through: headOf(result, 1),
    });
    expect(result.resets.size).toBe(0);
  });

  it.each([
    ["sequence", at(3, 1)],
    ["generation", at(3, 0, FIRST_GENERATION + 1)],
  ])("omits a partition in which the caller's %s is ahead", async (_, position) => {
    const bench = await new WatchBench().start();

    const result = await bench.sync([position]);

    expect(headOf(result, 3)).toBeUndefined();
    expect(rangeOf(result, 3)).toBeUndefined();
    expect(result.heads).toHaveLength(15);
  });

  it("omits a partition that is unresponsive for L/6 and returns the rest (F-17)", async () => {
    const bench = await new WatchBench().start();
    bench.log.held.add(3);

    const result = await bench.sync([at(3, 0)]);

    expect(headOf(result, 3)).toBeUndefined();
    expect(rangeOf(result, 3)).toBeUndefined();
    expect(result.heads).toHaveLength(15);
  });

  it("fails if no partition responds", async () => {
    const bench = await new WatchBench().start();
    for (let partition = 0; partition < 16; partition += 1) bench.log.held.add(partition);

    await expect(bench.sync([])).rejects.toThrow(StoreUnavailableError);
  });

  it("omits a partition whose log read fails", async () => {
    const bench = await new WatchBench({ ringCapacity: 4, pullIntervalMs: 100_000 }).start();
    bench.log.appendMany(0, 50);
    await bench.pass(10);
    const result = bench.startSync([at(0, 0)]);
    // The pulls for the heads have started, but the page has not been requested yet.
    bench.log.broken.add(0);
    await bench.pass(500);

    expect(headOf(await result, 0)).toBeUndefined();
    expect((await result).heads).toHaveLength(15);
  });

  it("resets at a head read after the request, even if it shares an older log read (I4)", async () => {
    const bench = await new WatchBench({ pullIntervalMs: 100_000 }).start();
    bench.log.notifies = false;
    bench.log.appendMany(0, 3);
    const lost = bench.log.head(0);
    bench.log.fork(0, 1);
    const first = bench.startSync([lost]);
    bench.log.held.add(0);
    await bench.pass(20);
    // The first Sync's read is in flight and has seen the head before this commit.
    const committed = bench.log.append(0);
    bench.log.held.clear();
    const second = bench.startSync([lost]);
    await bench.pass(20);

    bench.log.releaseHeld();
    await bench.pass(0);

    expect(headOf(await second, 0)).toEqual(committed);
    expect((await second).resets.get("history-forked")).toEqual([committed]);
    expect(headOf(await first, 0)).not.toEqual(committed);
  });

  it("leaves no timer behind", async () => {
    const bench = await new WatchBench().start();

    await bench.sync([]);
    bench.hub.stop();

    expect(bench.clock.timerCount).toBe(0);
  });
});

describe("a Sync that may wait for the poll (P-40)", () => {
  it("shares the poll with all others, and causes no pull of its own", async () => {
    const bench = await new WatchBench().start();
    const before = bench.log.pulls.length;
    const results: Promise<SyncResult>[] = [];

    for (let ms = 0; ms < 100; ms += 25) {
      results.push(bench.startSync([], undefined, 100));
      expect(bench.log.pulls).toHaveLength(before);
      await bench.pass(25);
    }

    expect((await Promise.all(results)).map(({ heads }) => heads.length)).toEqual([16, 16, 16, 16]);
    expect(bench.log.pulls).toHaveLength(before + 16);
  });

  it.each([
    ["the client allows less", 100, 99],
    ["the interval exceeds L/15", 201, Infinity],
  ])("pulls at once if %s", async (_, pullIntervalMs, waitMaxMs) => {
    const bench = await new WatchBench({ pullIntervalMs }).start();
    const result = bench.startSync([], undefined, waitMaxMs);

    await bench.pass(20);

    expect(await Promise.race([result, Promise.resolve("waiting")])).not.toBe("waiting");
  });

  it("is advised to arrive 20 ms before the poll near L/3, and every tenth a poll earlier", async () => {
    const bench = await new WatchBench().start();
    await bench.pass(60);
    const results = Array.from({ length: 10 }, () => bench.startSync([], undefined, 100));
    results.push(bench.startSync([]));

    await bench.pass(40);

    const advice = (await Promise.all(results)).map(({ nextSyncMs }) => nextSyncMs);
    expect(advice).toEqual([...new Array<number>(9).fill(1_020), 920, 0]);
  });

  it("does not use a poll that began before it arrived (P-101)", async () => {
    const bench = await new WatchBench().start();
    bench.log.notifies = false;
    bench.log.held.add(2);
    const early = bench.startSync([at(2, 0)], undefined, 100);
    await bench.pass(100);
    const committed = bench.log.append(2);
    const late = bench.startSync([at(2, 0)], undefined, 100);

    bench.log.releaseHeld();
    await bench.pass(100);

    expect([headOf(await early, 2), headOf(await late, 2)]).toEqual([at(2, 0), committed]);
  });

  it("omits a frozen partition within L/6, and still reads the backlog of another (F-17)", async () => {
    const bench = await new WatchBench({ ringCapacity: 4 }).start();
    bench.log.appendMany(2, 50);
    bench.log.held.add(3);
    const result = bench.startSync([at(2, 0)], undefined, 100);

    await bench.pass(500);

    expect((await result).heads).toHaveLength(15);
    expect((await result).events).toHaveLength(50);
  });

  it("fails when the hub stops, and leaves no timer behind", async () => {
    const bench = await new WatchBench().start();
    const result = bench.startSync([], undefined, 100);

    bench.hub.stop();

    await expect(result).rejects.toThrow(StoreUnavailableError);
    expect(bench.clock.timerCount).toBe(0);
  });
});
