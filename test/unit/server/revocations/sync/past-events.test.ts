import { createTenantFilter } from "#server/revocations/log/tenant-filter.ts";
import { buildPastEvents } from "#server/revocations/sync/past-events.ts";
import type { Revision } from "#server/session/revision.ts";
import { describe, expect, it } from "vitest";

import { at, ScriptedLog } from "../scripted-log.ts";
import { WatchBench } from "../watch-bench.ts";

const WAIT_MS = 10;

/** Starts an instance after partition 0 has had these events, one in each ms from 1 on. */
async function startAfter(events: number, options: { ringCapacity?: number } = {}) {
  const log = new ScriptedLog();
  for (let atMs = 1; atMs <= events; atMs += 1) log.append(0, { atMs });
  const bench = await new WatchBench(options, log).start();
  /** Returns the sequence numbers of the range's ends, and the number of its events. */
  async function lookBack(floor: Revision, sinceMs = 0) {
    const filter = createTenantFilter(undefined);
    const request = { floors: [floor], filter, sinceMs, waitMaxMs: WAIT_MS };
    const { ranges, events: encoded } = await buildPastEvents(bench, request);
    return ranges.map(({ fromExclusive, through }) => ({
      from: fromExclusive.sequence,
      through: through.sequence,
      events: encoded.length,
    }));
  }
  return { log, bench, lookBack };
}

describe("the past events of a Sync (P-174)", () => {
  it("are read from the store once, however many clients ask", async () => {
    const { log, lookBack } = await startAfter(1_200);
    const pulls = log.pullsOf(0);

    const pages = await Promise.all(Array.from({ length: 100 }, () => lookBack(at(0, 1_200))));
    pages.push(await lookBack(at(0, 1_200)));

    for (const page of pages) expect(page).toEqual([{ from: 200, through: 1_200, events: 1_000 }]);
    expect(log.pullsOf(0) - pulls).toBe(2);
  });

  it("are read for one partition at a time", async () => {
    const log = new ScriptedLog();
    for (const partition of [0, 1]) log.appendMany(partition, 5);
    const bench = await new WatchBench({}, log).start();
    const pulls = log.pullsOf(1);

    const loads = bench.hub.tails.map((tail) => tail.loadPast(0));
    // Both have sent their probe. The read of the events follows it.
    log.held.add(0);
    await bench.pass(0);
    expect(log.pullsOf(1) - pulls).toBe(1);

    log.releaseHeld();
    await Promise.all(loads);
    expect(bench.hub.tails[1]?.ring?.size).toBe(5);
  });

  it("leave out the events that are older than any signed session", async () => {
    const { bench, lookBack } = await startAfter(500);

    expect(await lookBack(at(0, 500), 401)).toEqual([{ from: 400, through: 500, events: 100 }]);
    expect(bench.hub.tails[0]?.ring?.size).toBe(100);
    expect(await lookBack(at(0, 500), 451)).toEqual([{ from: 450, through: 500, events: 50 }]);
  });

  it("reach no further back than 1,000 revisions, even if more are in memory", async () => {
    const { log, bench, lookBack } = await startAfter(0);
    log.appendMany(0, 1_100);
    await bench.pass(100);

    expect(await lookBack(at(0, 150))).toEqual([{ from: 100, through: 150, events: 50 }]);
  });

  it("never replace the newer events in a small buffer", async () => {
    const { log, bench, lookBack } = await startAfter(20, { ringCapacity: 8 });
    const reading = lookBack(at(0, 20));
    for (let count = 0; count < 3; count += 1) log.write(0)();
    await reading;
    await bench.pass(0);

    expect(await lookBack(at(0, 23))).toEqual([{ from: 15, through: 23, events: 8 }]);
  });

  it("are omitted while the store does not respond, and follow later", async () => {
    const { log, bench, lookBack } = await startAfter(5);
    log.held.add(0);

    const waiting = lookBack(at(0, 5));
    await bench.pass(WAIT_MS);
    expect(await waiting).toEqual([]);

    log.releaseHeld();
    expect(await lookBack(at(0, 5))).toEqual([{ from: 0, through: 5, events: 5 }]);
  });

  it("are read again after a failure", async () => {
    const { log, lookBack } = await startAfter(5);

    log.broken.add(0);
    expect(await lookBack(at(0, 5))).toEqual([]);

    log.broken.clear();
    expect(await lookBack(at(0, 5))).toEqual([{ from: 0, through: 5, events: 5 }]);
  });

  it("end at the buffer's start if a failover has lost the events before it", async () => {
    const { log, bench, lookBack } = await startAfter(5);
    log.notifies = false;
    log.fork(0, 2);
    log.appendMany(0, 2);

    expect(await lookBack(at(0, 5))).toEqual([{ from: 5, through: 5, events: 0 }]);
    expect(bench.hub.tails[0]?.ring?.start).toEqual(at(0, 5));
  });
});
