import { createTenantFilter } from "#server/revocations/log/tenant-filter.ts";
import { ResetReason } from "@coatcheck/proto";
import { describe, expect, it } from "vitest";

import { at, FIRST_GENERATION, ScriptedLog } from "../scripted-log.ts";
import { MAX_STALENESS_MS, ScriptedSink, WatchBench } from "../watch-bench.ts";

describe("Watcher", () => {
  it("sends Opened first, with the head of every partition, and replays no events", async () => {
    const bench = await new WatchBench().start();
    bench.log.appendMany(2, 5);

    const sink = await bench.open();

    const [first] = sink.messages;
    expect(first?.body?.$case).toBe("opened");
    if (first?.body?.$case !== "opened") return;
    expect(first.body.value.position).toHaveLength(16);
    expect(first.body.value.position[2]?.sequence).toBe(5n);
    expect(first.body.value.deploymentId).toBe("deployment");
    expect(first.body.value.maxStaleness?.seconds).toBe(3n);
    expect(sink.events()).toEqual([]);
  });

  it("resumes from the client's position without a reset or a repeated event (I8)", async () => {
    const bench = await new WatchBench().start();
    bench.log.appendMany(2, 5);
    await bench.pass(10);

    const sink = await bench.open({ position: [at(2, 3)] });

    const reader = sink.read();
    expect(reader.events).toEqual(["e4", "e5"]);
    expect(reader.resets).toEqual([]);
  });

  it.each([
    ["at the first event that is left", 2, []],
    ["one before it", 1, [{ partition: 0, reason: ResetReason.TOO_OLD }]],
  ])(
    "resumes only if the log still has the events after the position: %s (F-14)",
    async (_, sequence, resets) => {
      const log = new ScriptedLog(10);
      log.appendMany(0, 12);
      const bench = await new WatchBench({}, log).start();

      const sink = await bench.open({ position: [at(0, sequence)] });

      expect(sink.read().resets).toEqual(resets);
      expect(sink.events()).toHaveLength(resets.length === 0 ? 10 : 0);
    },
  );

  it("omits a partition in which the client is ahead, until the instance has caught up", async () => {
    const bench = await new WatchBench().start();
    const sink = await bench.open({ position: [at(4, 2)] });
    const [opened] = sink.messages;
    expect(opened?.body?.$case === "opened" ? opened.body.value.position : []).toHaveLength(15);

    bench.log.appendMany(4, 3);
    await bench.pass(10);

    expect(sink.eventIds()).toEqual(["e3"]);
    expect(sink.read().applied.get(4)?.sequence).toBe(3n);
  });

  it("ends the stream with the cause 'behind' if the client stays ahead for the staleness bound", async () => {
    const bench = await new WatchBench().start();
    await bench.open({ position: [at(4, 0, FIRST_GENERATION + 5)] });

    await bench.pass(MAX_STALENESS_MS - 26);
    expect(bench.ends).toEqual([]);
    await bench.pass(26);

    expect(bench.ends).toEqual(["behind"]);
  });

  it("stays open if one partition does not respond, and reports that partition once it does (F-17)", async () => {
    const bench = new WatchBench();
    bench.log.held.add(8);
    await bench.start();
    const sink = await bench.open();
    await bench.pass(1000);
    expect(sink.read().applied.has(8)).toBe(false);
    bench.log.append(3);
    await bench.pass(10);
    expect(sink.events()).toHaveLength(1);

    bench.log.releaseHeld();
    await bench.pass(10);

    expect(sink.read().applied.get(8)?.sequence).toBe(0n);
    expect(bench.ends).toEqual([]);
  });

  it("fails to open if no partition can be read in time", async () => {
    const bench = new WatchBench();
    for (let partition = 0; partition < 16; partition += 1) bench.log.broken.add(partition);
    await bench.start();
    const refusal = bench.watchers.serve(
      {
        identity: { caller: "a", clientName: "", instanceId: "", sdkVersion: "" },
        filter: createTenantFilter(undefined),
        position: new Map(),
        deploymentId: "deployment",
      },
      new ScriptedSink(),
    );
    const expectation = expect(refusal).rejects.toThrow("no partition could be read in time");

    await bench.pass(500);

    await expectation;
    expect(bench.watchers.size).toBe(0);
  });

  it("replays events older than the ring buffer from the log, then sends live events (I6)", async () => {
    const bench = await new WatchBench({ ringCapacity: 16 }).start();
    bench.log.appendMany(1, 1000);
    await bench.pass(10);

    const sink = await bench.open({ position: [at(1, 0)] });
    bench.log.appendMany(1, 5);
    await bench.pass(10);

    expect(sink.read().events).toEqual(Array.from({ length: 1005 }, (_, index) => `e${index + 1}`));
  });

  it("resets a watcher whose events were trimmed while it caught up (F-15)", async () => {
    const bench = await new WatchBench({ ringCapacity: 16 }, new ScriptedLog(100)).start();
    const sink = await bench.open({ reading: false });
    bench.log.appendMany(1, 50);
    await bench.pass(10);
    bench.log.appendMany(1, 500);
    await bench.pass(10);

    sink.reading = true;
    sink.take();
    await bench.pass(10);

    const reader = sink.read();
    expect(reader.resets).toEqual([{ partition: 1, reason: ResetReason.TOO_OLD }]);
    expect(reader.applied.get(1)?.sequence).toBe(550n);
  });

  it("continues into a new generation without a reset if no event that it sent was lost", async () => {
    const bench = await new WatchBench().start();
    const sink = await bench.open();
    bench.log.appendMany(1, 3);
    await bench.pass(10);
    bench.log.fork(1, 0);
    bench.log.append(1);
    await bench.pass(110);

    const reader = sink.read();
    expect(reader.resets).toEqual([]);
    expect(reader.events).toEqual(["e1", "e2", "e3", "e4"]);
    expect(reader.applied.get(1)?.generation).toBe(BigInt(FIRST_GENERATION + 1_000_000));
  });

  it("sends a reset if a new generation has lost events that it already sent", async () => {
    const bench = await new WatchBench().start();
    const sink = await bench.open();
    bench.log.appendMany(1, 3);
    await bench.pass(10);
    bench.log.fork(1, 1);
    bench.log.append(1);
    await bench.pass(110);

    const reader = sink.read();
    expect(reader.resets).toEqual([{ partition: 1, reason: ResetReason.HISTORY_FORKED }]);
    expect(reader.applied.get(1)?.sequence).toBe(1n);
  });

  it("sends Reset before any other message about that partition, even if other partitions are busy", async () => {
    const bench = await new WatchBench().start();
    bench.log.appendMany(0, 3);
    await bench.pass(10);
    const sink = await bench.open({ reading: false });
    sink.take();
    bench.log.fork(0, 1);
    bench.log.appendMany(1, 2000);
    await bench.pass(110);

    // The watcher detects the reset while it is sending a batch of the other partition. By the time
    // the client has read that batch, the next Progress message is due.
    for (const waitMs of [1, 1, 800, 800, 800, 800, 1, 1, 1, 1, 1, 1]) {
      await bench.pass(waitMs);
      sink.take();
      await bench.pass(1);
    }

    const reader = sink.read();
    expect(reader.resets).toEqual([{ partition: 0, reason: ResetReason.HISTORY_FORKED }]);
    expect(sink.kinds()).toContain("progress");
  });

  it("sends Progress for every partition, even an idle one, at least three times per staleness bound (F-16)", async () => {
    const bench = await new WatchBench().start();
    const sink = await bench.open();
    const before = sink.messages.length;

    await bench.pass(MAX_STALENESS_MS);

    const progress = sink.messages
      .slice(before)
      .flatMap(({ body }) => (body?.$case === "progress" ? [body.value] : []));
    expect(progress.length).toBeGreaterThanOrEqual(3);
    expect(progress.every(({ ranges }) => ranges.length === 16)).toBe(true);
  });

  it("still sends Progress while one partition has new events continuously", async () => {
    const bench = await new WatchBench().start();
    const sink = await bench.open();

    for (let ms = 0; ms < 1000; ms += 5) {
      bench.log.append(0);
      await bench.pass(5);
    }

    expect(sink.kinds().filter((kind) => kind === "progress")).not.toHaveLength(0);
    expect(sink.read().events).toHaveLength(200);
  });

  it("keeps a watcher of one tenant current however busy the others are", async () => {
    const bench = await new WatchBench({ ringCapacity: 64 }).start();
    const sink = await bench.open({ tenants: ["quiet"] });

    bench.log.appendMany(3, 900, { tenantId: "busy" });
    bench.log.append(3, { tenantId: "quiet", sessionId: "mine" });
    bench.log.appendMany(3, 300, { tenantId: "busy" });
    await bench.pass(1000);

    const reader = sink.read();
    expect(reader.events).toEqual(["e901"]);
    expect(reader.applied.get(3)?.sequence).toBe(1201n);
    expect(reader.resets).toEqual([]);
  });

  it("never filters an event that concerns every tenant", async () => {
    const bench = await new WatchBench().start();
    const sink = await bench.open({ tenants: ["quiet"] });

    bench.log.append(3, { all: true });
    bench.log.append(3, { tenantId: "other" });
    await bench.pass(10);

    expect(sink.events().map(({ target }) => target?.$case)).toEqual(["all"]);
  });

  it("puts at most 256 events and 32 KB in a message, and sends a larger event alone", async () => {
    const bench = await new WatchBench().start();
    const sink = await bench.open();

    bench.log.appendMany(1, 600);
    bench.log.appendMany(2, 40, { padding: 2000 });
    bench.log.append(2, { padding: 40_000 });
    await bench.pass(20);

    const batches = sink.messages.flatMap(({ body }, index) =>
      body?.$case === "batch"
        ? [{ events: body.value.events.length, size: sink.sizes[index] }]
        : [],
    );
    expect(batches.every(({ events }) => events <= 256)).toBe(true);
    // A message may hold 32 KB of events plus a few bytes for its revision range.
    const large = batches.filter(({ size = 0 }) => size > 32 * 1024 + 64);
    expect(large.map(({ events }) => events)).toEqual([1]);
    expect(sink.read().events).toHaveLength(641);
  });

  it("serves partitions in turns, so that a busy one does not hold up the others", async () => {
    const bench = await new WatchBench().start();
    const sink = await bench.open({ reading: false });
    sink.take();
    await bench.pass(0);
    bench.log.appendMany(0, 3000);
    bench.log.append(9, { sessionId: "urgent" });
    await bench.pass(10);

    for (let step = 0; step < 3; step += 1) {
      sink.take();
      await bench.pass(0);
    }

    expect(sink.events().some(({ revision }) => revision?.partition === 9)).toBe(true);
  });
});
