import { describe, expect, it } from "vitest";

import { at } from "../scripted-log.ts";
import { ScriptedSink, WatchBench } from "../watch-bench.ts";

describe("a watcher behind the ring", () => {
  it("waits indefinitely for the store, and serves the other partitions meanwhile", async () => {
    const bench = await new WatchBench({ ringCapacity: 16 }).start();
    bench.log.appendMany(1, 100);
    await bench.pass(10);
    const sink = new ScriptedSink();
    bench.serve(sink, { position: [at(1, 0)] });
    bench.log.held.add(1);
    await bench.pass(600);
    bench.log.append(2, { sessionId: "other" });
    await bench.pass(10);
    expect(sink.eventIds()).toEqual(["e101"]);
    expect(bench.watchers.list()[0]?.state.state).toBe("catching-up");

    bench.log.releaseHeld();
    await bench.pass(10);

    expect(sink.read().events).toHaveLength(101);
    expect(bench.ends).toEqual([]);
  });

  it("retries a failing store at most ten times a second", async () => {
    const bench = await new WatchBench({ ringCapacity: 16, pullIntervalMs: 100_000 }).start();
    bench.log.appendMany(1, 100);
    await bench.pass(10);
    const sink = new ScriptedSink();
    bench.serve(sink, { position: [at(1, 0)] });
    await bench.pass(0);
    bench.log.broken.add(1);
    const before = bench.log.pullsOf(1);

    await bench.pass(1000);

    expect(bench.log.pullsOf(1) - before).toBeLessThanOrEqual(11);
    bench.log.broken.clear();
    await bench.pass(100);
    expect(sink.read().events).toHaveLength(100);
  });

  it("shares its log reads with other watchers at the same position", async () => {
    const bench = await new WatchBench({ ringCapacity: 16 }).start();
    bench.log.appendMany(1, 256);
    await bench.pass(10);
    const before = bench.encoded.events;

    const sinks = await Promise.all(
      Array.from({ length: 50 }, async () => await bench.open({ position: [at(1, 0)] })),
    );

    expect(sinks.every((sink) => sink.events().length === 256)).toBe(true);
    expect(bench.encoded.events - before).toBe(256);
  });
});
