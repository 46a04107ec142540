import { describe, expect, it } from "vitest";

import { ScriptedLog } from "../scripted-log.ts";
import { MAX_STALENESS_MS, WatchBench } from "../watch-bench.ts";

describe("a watcher that does not read", () => {
  it("has one pending write and nothing else buffered for it (I16)", async () => {
    const bench = await new WatchBench().start();
    const sink = await bench.open({ reading: false });
    await bench.pass(0);

    bench.log.appendMany(1, 50_000);
    await bench.pass(1000);

    expect(sink.writesPendingMax).toBe(1);
    expect(sink.messages).toHaveLength(1);
    expect(bench.hub.counters.framesAssembled).toBe(0);
  });

  it("is disconnected after L without affecting other watchers (F-11)", async () => {
    const bench = await new WatchBench().start();
    const reader = await bench.open();
    const stuck = await bench.open({ reading: false });
    bench.log.append(1);

    await bench.pass(MAX_STALENESS_MS - 30);
    expect(bench.ends).toEqual([]);
    await bench.pass(30);

    expect(bench.ends).toEqual(["too-slow"]);
    expect(stuck.isReleased).toBe(true);
    bench.log.append(1);
    await bench.pass(10);
    expect(reader.read().events).toHaveLength(2);
    expect(bench.watchers.counters.closed["too-slow"]).toBe(1);
  });

  it("is not disconnected while it occasionally reads a message", async () => {
    const bench = await new WatchBench({}, new ScriptedLog(500)).start();
    const sink = await bench.open({ reading: false });

    for (let turn = 0; turn < 10; turn += 1) {
      bench.log.appendMany(1, 400);
      await bench.pass(MAX_STALENESS_MS - 100);
      sink.take();
      await bench.pass(1);
    }

    expect(bench.ends).toEqual([]);
    sink.read();
  });

  it("is shown as lagging, and a reading one as live", async () => {
    const bench = await new WatchBench().start();
    await bench.open();
    await bench.open({ reading: false });

    expect(bench.watchers.list().map(({ state }) => state.state)).toEqual(["live", "lagging"]);
  });
});
