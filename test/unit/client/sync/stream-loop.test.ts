import { describe, expect, it, onTestFinished } from "vitest";

import { batch, createHarness, ended, PARTITION } from "../support/client-harness.ts";
import { allPartitionsAt, authorityError, emptySync } from "../support/fake-transport.ts";
import { rev } from "../support/fixtures.ts";

describe("the stream", () => {
  it("reopens from the last position, whatever error ended it", async () => {
    await using harness = await createHarness();
    harness.transport.emit(batch(0, 3));
    for (const reason of ["unreachable", "watcher-too-slow", "cancelled", "internal"] as const) {
      const streams = harness.transport.streams.length;
      harness.transport.lastStream.listener.onEnd(authorityError(reason));
      await harness.clock.advanceAsync(2_000);

      expect(harness.transport.streams.length).toBe(streams + 1);
      expect(harness.transport.lastStream.call.position).toContainEqual(rev(3, 1, PARTITION));
    }
  });

  it("backs off up to two seconds while it cannot be opened", async () => {
    await using harness = await createHarness();
    const { transport, clock } = harness;
    for (let attempt = 0; attempt < 10; attempt += 1) {
      transport.lastStream.listener.onEnd(authorityError("unreachable"));
      await clock.advanceAsync(2_000);
    }
    const streams = transport.streams.length;
    transport.lastStream.listener.onEnd(authorityError("unreachable"));
    await clock.advanceAsync(999);
    expect(transport.streams.length).toBe(streams);
    await clock.advanceAsync(1);
    expect(transport.streams.length).toBe(streams + 1);
  });

  it("waits for the authority's retry-after plus jitter", async () => {
    await using harness = await createHarness();
    const { transport, clock } = harness;
    transport.lastStream.listener.onEnd(authorityError("too-many-watchers", 1_000));
    // Half of the first 50 ms of backoff.
    await clock.advanceAsync(1_024);
    expect(transport.streams.length).toBe(1);
    await clock.advanceAsync(1);
    expect(transport.streams.length).toBe(2);
  });

  it("is replaced within the GoAway window before the old stream is cancelled", async () => {
    await using harness = await createHarness();
    const old = harness.transport.lastStream;
    harness.transport.emit({ kind: "goaway", reconnectWithinMs: 1_000 });
    await harness.clock.advanceAsync(499);
    expect(harness.transport.streams.length).toBe(1);
    await harness.clock.advanceAsync(1);
    expect(harness.transport.streams.length).toBe(2);
    expect(old.isCancelled).toBe(false);
    harness.transport.emitOpened();

    expect(old.isCancelled).toBe(true);
    expect(harness.client.status().isStreaming).toBe(true);
  });

  it("stays open after GoAway until its replacement opens, however many attempts fail", async () => {
    await using harness = await createHarness();
    const { transport, clock } = harness;
    const old = transport.lastStream;
    transport.emit({ kind: "goaway", reconnectWithinMs: 1_000 });
    await clock.advanceAsync(500);
    for (let attempt = 0; attempt < 3; attempt += 1) {
      const streams = transport.streams.length;
      transport.lastStream.listener.onEnd(authorityError("unreachable"));
      await clock.advanceAsync(2_000);

      expect(transport.streams.length).toBe(streams + 1);
      expect(old.isCancelled).toBe(false);
    }
    old.listener.onMessage(batch(0, 1, ended(1)));
    expect(harness.client.status().tombstones).toBe(1);

    transport.emitOpened(1);
    expect(old.isCancelled).toBe(true);
  });

  it("is ignored after it has ended", async () => {
    await using harness = await createHarness();
    const old = harness.transport.lastStream;
    old.listener.onEnd(authorityError("unreachable"));
    old.listener.onMessage(batch(0, 1, ended(1)));

    expect(harness.client.status().tombstones).toBe(0);
  });
});

describe("a stream that Syncs overtake (P-129)", () => {
  async function start() {
    const harness = await createHarness();
    const { transport, clock } = harness;
    onTestFinished(() => harness.client.close());
    transport.syncAt = undefined;
    let sequence = 0;
    /** Answers one Sync per second, with a new event or without. */
    async function answer(...results: ("event" | "none")[]): Promise<void> {
      for (const result of results) {
        await clock.advanceAsync(1_000);
        if (result === "event") sequence += 1;
        const target = { kind: "session", sessionId: `session-${sequence}` } as const;
        const { ranges, events } = batch(0, sequence, { ...ended(sequence), target });
        const heads = allPartitionsAt(0).with(PARTITION, rev(sequence, 1, PARTITION));
        transport.lastSync.reply.resolve({ ...emptySync(heads), ranges, events });
        await clock.advanceAsync(0);
      }
    }
    return { transport, answer };
  }

  it("is replaced after L without a message, and stays open until the new one is", async () => {
    const { transport, answer } = await start();
    const old = transport.lastStream;
    await answer("event", "event", "event");
    expect(transport.streams).toHaveLength(1);

    await answer("event");

    expect([transport.streams.length, old.isCancelled]).toEqual([2, false]);
    expect(transport.lastStream.call.sparseProgress).toBe(true);
    transport.emitOpened();
    expect(old.isCancelled).toBe(true);
  });

  it("is kept if it delivers a message meanwhile, or if it is only idle", async () => {
    const { transport, answer } = await start();
    await answer("event");
    transport.emit(batch(0, 1, ended(1)));

    await answer("none", "none", "none", "none", "event");

    expect(transport.streams).toHaveLength(1);
  });
});
