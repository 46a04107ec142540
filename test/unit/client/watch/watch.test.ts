// Tests `watch` and the gaps of `onRevoked` with messages that a real authority sends only rarely.

import type { RevocationGap, WatchMessage } from "#client/base/event.ts";
import { InvalidArgumentError } from "#client/base/invalid-argument.ts";
import { checkpointRevision } from "#client/watch/checkpoint.ts";
import type { WatchEvent } from "#client/watch/watch-event.ts";
import { afterEach, beforeEach, describe, expect, it, vi } from "vitest";

import { batch, createHarness, ended, PARTITION, SESSION_ID } from "../support/client-harness.ts";
import { allPartitionsAt, authorityError } from "../support/fake-transport.ts";
import { rev } from "../support/fixtures.ts";

let harness: Awaited<ReturnType<typeof createHarness>>;
const warn = vi.fn();

beforeEach(async () => {
  warn.mockClear();
  harness = await createHarness({ logger: { info: () => undefined, warn } });
});

afterEach(async () => {
  await harness.client.close();
});

/** Consumes a watch, whose stream is then the transport's latest. */
function consume(checkpoint?: string): WatchEvent[] {
  const events: WatchEvent[] = [];
  (async () => {
    for await (const event of harness.client.watch({ checkpoint })) events.push(event);
  })().catch(warn);
  return events;
}

async function deliver(...messages: readonly WatchMessage[]): Promise<void> {
  for (const message of messages) harness.transport.lastStream.listener.onMessage(message);
  await harness.clock.advanceAsync(0);
}

function opened(position = allPartitionsAt(0)): WatchMessage {
  return { kind: "opened", position, deploymentId: "d", maxStalenessMs: 3_000 };
}

function kinds(events: readonly WatchEvent[]): string[] {
  return events.map((event) => (event.kind === "gap" ? `gap ${event.reason}` : event.kind));
}

function reached(events: readonly WatchEvent[]): unknown[] {
  return events.map(({ checkpoint }) => checkpointRevision(checkpoint, SESSION_ID)?.sequence);
}

describe("a checkpoint", () => {
  it("advances to a revision only with the last event at that revision", async () => {
    const events = consume();
    await deliver(opened(), batch(0, 5, ended(1), ended(2), ended(2), ended(3)));

    expect(reached(events)).toEqual([0, 1, 1, 2, 5]);
  });

  it("that was stored by this format's first release still resumes", () => {
    consume(STORED);

    expect(harness.transport.lastStream.call).toMatchObject({
      deploymentId: "d",
      position: allPartitionsAt(40),
    });
  });

  it("is refused if any character is changed or its end is missing", () => {
    const damaged = Array.from(STORED).flatMap((character, at) => [
      STORED.slice(0, at),
      STORED.slice(0, at) + (character === "1" ? "2" : "1") + STORED.slice(at + 1),
    ]);

    for (const checkpoint of damaged) {
      expect(() => harness.client.watch({ checkpoint })).toThrow(InvalidArgumentError);
    }
    expect(() => harness.client.watch({ checkpoint: "{}" })).toThrow(
      /^Invalid checkpoint.*damaged/,
    );
  });
});

const STORED =
  "ccw1.ZA.07fad54f7446269a.1-14_1-14_1-14_1-14_1-14_1-14_1-14_1-14_1-14_1-14_1-14_1-14_1-14_1-14_1-14_1-14.77cf14b5c1d662cf";

describe("a gap", () => {
  it("precedes the events after a hole in the ranges", async () => {
    const events = consume();
    await deliver(opened(), batch(3, 4, ended(4)));

    expect(kinds(events)).toEqual(["connected", "gap unspecified", "revoked"]);
    expect(reached(events)).toEqual([0, 3, 4]);
  });

  it("precedes the events of a new generation, and its checkpoint skips none of them", async () => {
    const events = consume();
    const through = rev(1, 2, PARTITION);
    const ranges = [{ fromExclusive: rev(0, 1, PARTITION), through }];
    await deliver(opened(), {
      ...batch(0, 0, ended(1), { ...ended(0), revision: through }),
      ranges,
    });

    expect(kinds(events)).toEqual(["connected", "gap new-generation", "revoked", "revoked"]);
    expect(checkpointRevision(events[1]?.checkpoint ?? "", SESSION_ID)).toEqual(
      rev(0, 1, PARTITION),
    );
  });

  it("is not reported for a partition that starts before the first checkpoint", async () => {
    const events = consume();
    await deliver(opened(allPartitionsAt(0).slice(0, PARTITION)));
    expect(events).toEqual([]);
    const ranges = allPartitionsAt(0).map((at) => ({ fromExclusive: at, through: at }));
    await deliver({ kind: "progress", ranges });

    expect(kinds(events)).toEqual(["connected"]);
  });

  it("is reported for a partition that starts later, even after a restart", async () => {
    const first = consume();
    const idle: WatchMessage = { kind: "progress", ranges: [] };
    await deliver(
      opened(allPartitionsAt(0).filter((at) => at.partition !== PARTITION)),
      idle,
      idle,
      idle,
    );
    const second = consume(first[0]?.checkpoint);
    await deliver(opened());

    expect(kinds(first)).toEqual(["connected"]);
    expect(second[0]).toMatchObject({ reason: "late-start", revisions: [rev(0, 1, PARTITION)] });
  });

  it("for a refused position is not lost in the checkpoint of a failed reconnection", async () => {
    const events = consume(STORED);
    for (const reason of ["invalid-field", "unreachable"] as const) {
      harness.transport.lastStream.listener.onEnd(authorityError(reason));
      await harness.clock.advanceAsync(100);
    }
    expect(harness.transport.lastStream.call.position).toEqual([]);
    await deliver(opened(allPartitionsAt(2)));

    expect(kinds(events)).toEqual(["disconnected", "gap position-refused", "connected"]);
    expect(reached(events)).toEqual([40, 2, 2]);
  });
});

describe("the stream of a watch", () => {
  it("is replaced if it falls silent, and the outage is reported once", async () => {
    const events = consume();
    await deliver(opened());
    const silent = harness.transport.lastStream;
    await harness.clock.advanceAsync(25_000);

    expect(silent.isCancelled).toBe(true);
    expect(harness.transport.lastStream.call.position).toEqual(allPartitionsAt(0));
    expect(kinds(events)).toEqual(["connected", "disconnected"]);
  });

  it("moves on Goaway without an event", async () => {
    const events = consume();
    await deliver(opened(), { kind: "goaway", reconnectWithinMs: 1_000 });
    const old = harness.transport.lastStream;
    await harness.clock.advanceAsync(500);
    await deliver(opened());

    expect([old.isCancelled, harness.transport.lastStream.isCancelled]).toEqual([true, false]);
    expect(kinds(events)).toEqual(["connected"]);
  });

  it("is closed while the consumer is behind, and reopened when it has caught up", async () => {
    const watch = harness.client.watch();
    const connected = watch.next();
    await deliver(opened());
    await connected;
    for (let at = 0; at < 5_000; at += 1) {
      harness.transport.lastStream.listener.onMessage(batch(at, at + 1, ended(at + 1)));
    }
    expect(harness.transport.lastStream.isCancelled).toBe(true);

    for (let taken = 0; taken < 1_024; taken += 1) await watch.next();
    const waiting = watch.next();

    expect(harness.transport.lastStream.call.position[PARTITION]?.sequence).toBe(1_024);
    await watch.return?.();
    expect(await waiting).toEqual({ done: true, value: undefined });
    expect(harness.transport.lastStream.isCancelled).toBe(true);
  });
});

describe("onRevoked", () => {
  const reset: WatchMessage = {
    kind: "reset",
    reset: { at: [rev(9, 1, PARTITION)], reason: "too-old" },
  };

  it("reports a gap to onGap and the logger", async () => {
    const gaps: RevocationGap[] = [];
    const stop = harness.client.onRevoked(() => undefined, { onGap: (gap) => gaps.push(gap) });
    await deliver(reset);
    stop();
    await deliver(batch(20, 21));

    expect(gaps).toEqual([{ reason: "too-old", revisions: [rev(9, 1, PARTITION)] }]);
    expect(warn.mock.calls).toEqual([[expect.stringMatching(/missed/), { reason: "too-old" }]]);
  });

  it("reports the gap of a resynchronization once the client has a position again", async () => {
    const gaps: RevocationGap[] = [];
    harness.client.onRevoked(() => undefined, { onGap: (gap) => gaps.push(gap) });
    harness.transport.emitOpened(0, "another deployment");
    expect(gaps).toEqual([]);
    await harness.clock.advanceAsync(2_000);

    expect(gaps).toEqual([{ reason: "unspecified", revisions: allPartitionsAt(0) }]);
  });

  it("emits a process warning if there is neither onGap nor a logger", async () => {
    await using unlogged = await createHarness();
    using emit = vi.spyOn(process, "emitWarning").mockReturnValue();
    unlogged.client.onRevoked(() => undefined);
    unlogged.transport.emit(reset);

    expect(emit.mock.calls).toEqual([
      [expect.stringMatching(/missed/), { code: "COATCHECK_REVOCATION_GAP" }],
    ]);
  });
});

describe("the lag of a watch", () => {
  /** Returns a watch whose consumer is handling `connected`. */
  async function stuck(signal?: AbortSignal): Promise<AsyncIterableIterator<WatchEvent>> {
    const watch = harness.client.watch({ signal });
    const first = watch.next();
    await deliver({
      kind: "opened",
      position: allPartitionsAt(0),
      deploymentId: "d",
      maxStalenessMs: 600_000,
    });
    await first;
    return watch;
  }

  function lagMs(): number | undefined {
    return harness.client.status().watchLagMs;
  }

  function warnings(): unknown[] {
    return warn.mock.calls.filter(([message]) => String(message).includes("watch handler"));
  }

  function aged(sequence: number, ageMs: number): ReturnType<typeof ended> {
    return { ...ended(sequence), revokedAtMs: harness.clock.wallMs() - ageMs };
  }

  it("is the age of the oldest event, until the consumer asks for the one after it", async () => {
    const watch = await stuck();
    await deliver(batch(0, 3, aged(1, 200), aged(2, 900), aged(3, 100)));
    const lags: unknown[] = [];
    for (let step = 0; step < 4; step += 1) {
      watch.next().catch(warn);
      lags.push(lagMs());
    }

    expect(lags).toEqual([900, 900, 100, 0]);
  });

  it("grows for a stuck handler although the store's clock is ahead", async () => {
    const watch = await stuck();
    await deliver(batch(0, 1, aged(1, -60_000)));
    await watch.next();
    await harness.clock.advanceAsync(700);

    expect(lagMs()).toBe(700);
  });

  it("is that of the slowest watch that has not ended", async () => {
    const controller = new AbortController();
    await stuck(controller.signal);
    await harness.clock.advanceAsync(500);
    await stuck();
    await harness.clock.advanceAsync(200);
    expect(lagMs()).toBe(700);

    controller.abort();

    expect(lagMs()).toBe(200);
  });

  it("causes one warning each time that it reaches 30 s", async () => {
    for (const count of [0, 1]) {
      const watch = await stuck();
      await harness.clock.advanceAsync(29_000);
      expect(warnings()).toHaveLength(count);
      await harness.clock.advanceAsync(60_000);
      watch.next().catch(warn);
      await harness.clock.advanceAsync(60_000);
      expect([warnings().length, lagMs()]).toEqual([count + 1, 0]);
    }
  });

  it("causes no warning for an old event that is handled at once", async () => {
    consume();
    await deliver(opened(), batch(0, 1, aged(1, 300_000)));
    await harness.clock.advanceAsync(60_000);

    expect(warnings()).toEqual([]);
  });
});
