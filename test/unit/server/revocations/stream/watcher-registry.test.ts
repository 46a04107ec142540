import {
  TooManyWatchersError,
  WatchDrainingError,
} from "#server/revocations/stream/watcher-registry.ts";
import { describe, expect, it } from "vitest";

import { MAX_STALENESS_MS, WatchBench } from "../watch-bench.ts";

describe("WatcherRegistry", () => {
  it("refuses a watcher above its limit, and admits one again when another has left", async () => {
    const bench = await new WatchBench({ watchersMax: 2 }).start();
    const first = await bench.open();
    await bench.open();

    expect(() => {
      bench.watchers.admit();
    }).toThrow(TooManyWatchersError);
    first.release();
    bench.log.append(0);
    await bench.pass(10);

    bench.watchers.admit();
    expect(bench.watchers.size).toBe(1);
  });

  it("asks all watchers to reconnect, serves them meanwhile, then ends them (P-100)", async () => {
    const bench = await new WatchBench().start();
    const sink = await bench.open();
    const drained = bench.watchers.drain(2000);
    await bench.pass(0);
    expect(sink.kinds().at(-1)).toBe("goaway");
    bench.log.append(1);
    await bench.pass(1999);
    expect(sink.events()).toHaveLength(1);
    expect(bench.ends).toEqual([]);

    await bench.pass(1);
    await drained;

    expect(bench.ends).toEqual(["drained"]);
    expect(() => {
      bench.watchers.admit();
    }).toThrow(WatchDrainingError);
  });

  it("resolves a drain immediately if there are no watchers", async () => {
    const bench = await new WatchBench().start();

    await expect(bench.watchers.drain(2000)).resolves.toBeUndefined();
  });

  it("asks a stream to reconnect at its age, at different ages for streams opened together", async () => {
    const bench = await new WatchBench({ watchAgeMaxMs: 100_000 }).start();
    const sinks = await Promise.all(Array.from({ length: 20 }, async () => await bench.open()));

    await bench.pass(95_000);
    const aged = sinks.filter((sink) => sink.kinds().includes("goaway")).length;
    await bench.pass(11_000);

    expect(aged).toBeGreaterThan(4);
    expect(aged).toBeLessThan(16);
    expect(bench.ends).toEqual(new Array<string>(20).fill("drained"));
  });

  it("asks a young stream to reconnect within a quarter of L if its connection is retiring", async () => {
    const bench = await new WatchBench({ reconnectWithinMs: 2000 }).start();
    const sink = await bench.open();

    sink.isRetiring = true;
    await bench.pass(MAX_STALENESS_MS / 4);
    expect(sink.kinds()).toContain("goaway");
    bench.log.append(1);
    await bench.pass(1000);
    expect(sink.events()).toHaveLength(1);
    expect(bench.ends).toEqual([]);
    await bench.pass(1000);

    expect(sink.kinds().filter((kind) => kind === "goaway")).toHaveLength(1);
    expect(bench.ends).toEqual(["drained"]);
  });

  it("lists each watcher's identity, position and lag", async () => {
    const bench = await new WatchBench().start();
    await bench.open({ reading: false });
    bench.log.appendMany(1, 7);
    await bench.pass(10);

    const [summary] = bench.watchers.list();

    expect(summary?.identity).toEqual({
      caller: "a",
      clientName: "test",
      instanceId: "1",
      sdkVersion: "0",
    });
    expect(summary?.position).toHaveLength(16);
    expect(summary?.lagEvents).toBe(7);
  });

  it("leaves no watcher, listener or timer behind when streams end", async () => {
    const bench = await new WatchBench().start();
    const sinks = await Promise.all(
      Array.from(
        { length: 50 },
        async (_, index) => await bench.open({ reading: index % 2 === 0 }),
      ),
    );

    for (const sink of sinks) sink.release();
    bench.watchers.close();
    await bench.pass(0);

    expect(bench.watchers.size).toBe(0);
    expect(bench.listeners).toBe(0);
    bench.hub.stop();
    expect(bench.clock.timerCount).toBe(0);
  });
});

describe("a watcher with sparse progress (P-98)", () => {
  async function openSparse() {
    const bench = await new WatchBench().start();
    return { bench, sink: await bench.open({ tenants: ["quiet"], hasSparseProgress: true }) };
  }

  it("gets Progress every 20 seconds, and events at once", async () => {
    const { bench, sink } = await openSparse();
    await bench.pass(19_900);
    expect(sink.kinds()).toEqual(["opened"]);

    await bench.pass(100);
    bench.log.append(1, { tenantId: "quiet" });
    await bench.pass(10);

    expect(sink.kinds()).toEqual(["opened", "progress", "batch"]);
  });

  it("gets an empty Progress at once if the store is lost (P-118)", async () => {
    const { bench, sink } = await openSparse();

    bench.watchers.reportStoreLost();
    await bench.pass(10);

    expect(sink.messages.at(-1)?.body).toEqual({ $case: "progress", value: { ranges: [] } });
  });

  it("is asked to reconnect within 500 ms if its connection is retiring (P-100)", async () => {
    const { bench, sink } = await openSparse();

    sink.isRetiring = true;
    await bench.pass(500);

    expect(sink.kinds()).toEqual(["opened", "goaway"]);
  });

  it("is not listed as lagging behind other tenants' events", async () => {
    const { bench, sink } = await openSparse();

    bench.log.appendMany(1, 7, { tenantId: "busy" });
    await bench.pass(10);

    expect([sink.kinds(), bench.watchers.list()[0]?.lagEvents]).toEqual([["opened"], 0]);
    expect(bench.watchers.list()[0]?.position).toContainEqual(bench.log.head(1));
  });
});
