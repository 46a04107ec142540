import { collectWithTimeout } from "#server/revocations/log/revocation-hub.ts";
import { describe, expect, it } from "vitest";

import { FIRST_GENERATION, ScriptedLog } from "../scripted-log.ts";
import { WatchBench } from "../watch-bench.ts";

describe("RevocationHub", () => {
  it("pulls every partition at start and at every interval, even without notifications", async () => {
    const bench = await new WatchBench().start();
    expect(bench.log.pulls).toHaveLength(16);

    await bench.pass(99);
    expect(bench.log.pulls).toHaveLength(16);
    await bench.pass(1);

    expect(bench.log.pulls).toHaveLength(32);
  });

  it("finds an event within the pull interval if every notification is lost (F-21)", async () => {
    const bench = await new WatchBench().start();
    const sink = await bench.open();
    bench.log.notifies = false;

    bench.log.append(4, { sessionId: "a" });
    await bench.pass(100);

    expect(sink.events()).toHaveLength(1);
  });

  it("has one pull of a partition in flight, however many notifications arrive", async () => {
    const bench = await new WatchBench().start();
    bench.log.held.add(2);
    bench.log.appendMany(2, 50);
    await bench.pass(0);
    const before = bench.log.pullsOf(2);
    expect(before).toBe(2);

    bench.log.releaseHeld();
    await bench.pass(0);

    expect(bench.log.pullsOf(2)).toBe(before + 1);
    expect(bench.hub.heads()[2]?.sequence).toBe(50);
  });

  it("gives a Sync only a head that was read after its request (I4)", async () => {
    const bench = await new WatchBench().start();
    bench.log.notifies = false;
    bench.log.held.add(5);
    await bench.pass(100);
    // The pull in flight has read the head already; this event is not in it.
    bench.log.append(5);
    const heads = bench.hub.pullHeads(500);

    bench.log.releaseHeld();
    await bench.pass(20);

    expect((await heads).get(5)?.sequence).toBe(1);
  });

  it("starts a new pull for a Sync if another Sync's pull is already in flight (I4)", async () => {
    const bench = await new WatchBench({ pullIntervalMs: 100_000 }).start();
    bench.log.notifies = false;
    bench.log.held.add(5);
    const first = bench.hub.pullHeads(500);
    bench.log.append(5);
    const second = bench.hub.pullHeads(500);

    bench.log.releaseHeld();
    await bench.pass(40);

    expect((await first).get(5)?.sequence).toBe(0);
    expect((await second).get(5)?.sequence).toBe(1);
  });

  it("shares one pull among the syncs that wait for it", async () => {
    const bench = await new WatchBench().start();
    const before = bench.log.pulls.length;

    const results = Promise.all(
      Array.from({ length: 100 }, async () => await bench.hub.pullHeads(500)),
    );
    await bench.pass(20);

    expect((await results).every((heads) => heads.size === 16)).toBe(true);
    // The first Sync starts a pull, and all others share the next one.
    expect(bench.log.pulls.length - before).toBe(32);
  });

  it("starts at most one pull in 20 ms for syncs", async () => {
    const bench = await new WatchBench({ pullIntervalMs: 100_000 }).start();
    const before = bench.log.pullsOf(0);

    for (let ms = 0; ms < 200; ms += 1) {
      bench.hub.pullHeads(500).catch(() => undefined);
      await bench.pass(1);
    }

    expect(bench.log.pullsOf(0) - before).toBeLessThanOrEqual(11);
  });

  it("omits an unresponsive partition and returns the others (F-17)", async () => {
    const bench = await new WatchBench().start();
    bench.log.held.add(9);
    const heads = bench.hub.pullHeads(500);

    await bench.pass(500);

    expect([...(await heads).keys()]).not.toContain(9);
    expect((await heads).size).toBe(15);
  });

  it("omits a partition whose pull fails", async () => {
    const bench = await new WatchBench().start();
    bench.log.broken.add(1);
    const heads = bench.hub.pullHeads(500);

    await bench.pass(0);

    expect((await heads).has(1)).toBe(false);
    expect((await heads).size).toBe(15);
  });

  it("waits for the timer after a failed pull, despite notifications meanwhile", async () => {
    const bench = await new WatchBench().start();
    bench.log.held.add(2);
    bench.log.append(2);
    bench.log.append(2);
    bench.log.broken.add(2);
    const before = bench.log.pullsOf(2);

    bench.log.releaseHeld();
    await bench.pass(99);
    expect(bench.log.pullsOf(2)).toBe(before);
    bench.log.broken.clear();
    await bench.pass(1);

    expect(bench.hub.heads()[2]?.sequence).toBe(2);
  });

  it("reports the age of each partition's last successful pull", async () => {
    const bench = new WatchBench();
    expect(bench.hub.msSinceLastPulls()).toEqual(new Array<number>(16).fill(Infinity));
    bench.log.broken.add(3);
    await bench.start();

    await bench.pass(1000);

    expect(bench.hub.msSinceLastPulls()[3]).toBe(Infinity);
    expect(bench.hub.msSinceLastPulls()[4]).toBe(0);
  });

  it("abandons a pull that is unresponsive for L, and resumes when the store recovers", async () => {
    const bench = await new WatchBench().start();
    bench.log.held.add(6);
    await bench.pass(3200);
    bench.log.held.clear();
    bench.log.append(6);

    await bench.pass(3200);

    expect(bench.hub.msSinceLastPulls()[6]).toBeLessThanOrEqual(100);
    expect(bench.hub.heads().find(({ partition }) => partition === 6)?.sequence).toBe(1);
  });

  it("keeps pulling until it reaches the head if a pull is truncated", async () => {
    const bench = await new WatchBench().start();
    bench.log.notifies = false;
    bench.log.appendMany(7, 3500);

    await bench.pass(100);

    expect(bench.hub.tails[7]?.ring?.head.sequence).toBe(3500);
  });

  it("restarts its ring buffer in a new generation", async () => {
    const bench = await new WatchBench().start();
    bench.log.appendMany(7, 10);
    await bench.pass(0);
    bench.log.fork(7, 3);

    await bench.pass(100);

    expect(bench.hub.tails[7]?.ring?.head).toEqual({
      partition: 7,
      generation: FIRST_GENERATION + 1_000_000,
      sequence: 0,
    });
    expect(bench.hub.counters.restarts).toBe(1);
  });

  it("publishes every event without waiting for the clock, P-97", async () => {
    const bench = await new WatchBench().start();
    const sink = await bench.open();
    await bench.pass(10);

    bench.log.append(1);
    await bench.pass(0);
    expect(sink.events()).toHaveLength(1);
    bench.log.append(1);
    await bench.pass(0);

    expect(sink.events()).toHaveLength(2);
    expect(sink.kinds().filter((kind) => kind === "batch")).toHaveLength(2);
  });

  it("encodes an event once and assembles a frame once for 1,000 watchers", async () => {
    const bench = await new WatchBench().start();
    const sinks = await Promise.all(Array.from({ length: 1000 }, async () => await bench.open()));
    await bench.pass(10);

    bench.log.appendMany(3, 600);
    await bench.pass(10);

    expect(sinks.every((sink) => sink.events().length === 600)).toBe(true);
    expect(bench.encoded.events).toBe(600);
    const frames = sinks[0]?.kinds().filter((kind) => kind === "batch").length;
    expect(bench.encoded.batches).toBe(frames);
    expect(bench.hub.counters.framesAssembled).toBe(frames);
  });

  it("holds no timer, no listener and no waiting sync after it stops", async () => {
    const bench = await new WatchBench().start();
    bench.log.held.add(1);
    const heads = bench.hub.pullHeads(500);

    bench.hub.stop();
    await bench.pass(500);

    expect((await heads).has(1)).toBe(false);
    expect(bench.clock.timerCount).toBe(0);
    expect(bench.log.listenerCount).toBe(0);
  });
});

describe("ScriptedLog", () => {
  it("returns the log as it was when the pull started", async () => {
    const log = new ScriptedLog();
    log.held.add(0);
    const pull = log.pull(0, undefined, 10);
    log.append(0);

    log.releaseHeld();

    expect((await pull).head.sequence).toBe(0);
  });
});

describe("an event that the instance wrote itself (P-124)", () => {
  async function start() {
    const bench = await new WatchBench({ pullIntervalMs: 100_000 }).start();
    const sink = await bench.open();
    bench.log.notifies = false;
    const pulls = bench.log.pullsOf(2);
    return {
      bench,
      newPulls: () => bench.log.pullsOf(2) - pulls,
      delivered: () => sink.events().map(({ revision }) => Number(revision?.sequence)),
    };
  }

  it("reaches the streams without a pull", async () => {
    const { bench, newPulls, delivered } = await start();

    bench.log.write(2)();
    await bench.pass(0);

    expect([delivered(), newPulls()]).toEqual([[1], 0]);
  });

  it("is pulled if another instance's event precedes it", async () => {
    const { bench, newPulls, delivered } = await start();

    bench.log.append(2);
    bench.log.write(2)();
    await bench.pass(0);

    expect([delivered(), newPulls()]).toEqual([[1, 2], 1]);
  });

  it.each([0, 1])(
    "is not used from another generation, with %i events before it",
    async (count) => {
      const { bench, newPulls } = await start();
      bench.log.write(2)();
      bench.log.fork(2, 1);
      bench.log.appendMany(2, count);
      bench.log.held.add(2);

      bench.log.write(2)();

      expect(bench.hub.tails[2]?.ring?.head).toMatchObject({ generation: FIRST_GENERATION });
      expect(newPulls()).toBe(1);
    },
  );

  it("is delivered once if it overtakes a pull, or a pull overtakes it", async () => {
    const { bench, delivered } = await start();
    const replies = [bench.log.write(2), bench.log.write(2)];
    bench.log.held.add(2);
    bench.hub.tails[2]?.puller.request();
    replies.push(bench.log.write(2));
    for (const reply of replies) reply();
    bench.log.releaseHeld();
    await bench.pass(0);
    const lateReply = bench.log.write(2);
    bench.hub.tails[2]?.puller.request();
    await bench.pass(0);
    lateReply();
    await bench.pass(0);

    expect(delivered()).toEqual([1, 2, 3, 4]);
    expect(bench.hub.counters).toMatchObject({ restarts: 0, eventsEncoded: 4 });
  });

  it("neither serves a Sync nor counts as a read of the log (I4)", async () => {
    const { bench } = await start();
    const reply = bench.log.write(2);
    bench.log.broken.add(2);
    await bench.pass(50);
    const ageMs = Number(bench.hub.msSinceLastPulls()[2]);
    const heads = bench.hub.pullHeads(500);

    reply();
    await bench.pass(20);

    expect((await heads).has(2)).toBe(false);
    expect(bench.hub.msSinceLastPulls()[2]).toBe(ageMs + 20);
  });
});

describe("a wait for the store", () => {
  /** Waits up to 500 ms for a promise that never settles. Returns the delay of every timer. */
  async function timersWith(lateMs: number, others: Promise<unknown>[] = []): Promise<number[]> {
    const delays: number[] = [];
    let nowMs = 0;
    const clock = {
      monotonicMs: () => nowMs,
      wallMs: () => nowMs,
      setTimer: (delayMs: number, run: () => void) => {
        delays.push(delayMs);
        setImmediate(() => {
          nowMs += delayMs + lateMs;
          run();
        });
        return { cancel: () => undefined };
      },
    };
    await collectWithTimeout([new Promise(() => undefined), ...others], { clock, timeoutMs: 500 });
    return delays;
  }

  it.each([
    [49, [500]],
    [200, [500, 200, 200, 200]],
    [9_000, [500, 500, 500, 500]],
  ])("with timers that are %d ms late lasts %j ms", async (lateMs, delays) => {
    expect(await timersWith(lateMs)).toEqual(delays);
  });

  it("is not extended for one frozen partition", async () => {
    expect(await timersWith(200, [Promise.resolve()])).toEqual([500]);
  });
});
