import type { FrameResult } from "#server/revocations/log/event-frame.ts";
import { EventRing } from "#server/revocations/log/event-ring.ts";
import { createTenantFilter } from "#server/revocations/log/tenant-filter.ts";
import {
  nextMessage,
  type NextStep,
  type TailView,
} from "#server/revocations/stream/next-message.ts";
import { nextDeadlineMs, passedDeadline } from "#server/revocations/stream/stream-deadlines.ts";
import {
  requestReconnect,
  changeCursors,
  closeStream,
  createStreamState,
  finishReading,
  finishWriting,
  joinAtStart,
  startWriting,
  type StreamState,
} from "#server/revocations/stream/stream-state.ts";
import type { Revision } from "#server/session/revision.ts";
import { beforeEach, describe, expect, it } from "vitest";

const MAX_STALENESS_MS = 3000;
const AGE_MS = 100_000;

function at(partition: number, sequence: number): Revision {
  return { partition, generation: 1, sequence };
}

/** Sixteen fake tails at sequence 10, with scripted results. */
class Tails {
  readonly views: TailView[] = Array.from({ length: 16 }, (_, partition) => ({
    ring: new EventRing(4, at(partition, 10)),
    frame: () => ({ kind: "idle" }),
  }));

  /** Adds new events to a partition, and queues the results of reading them. */
  addEvents(partition: number, ...answers: readonly FrameResult[]): void {
    const left = [...answers];
    this.views[partition] = {
      ring: new EventRing(4, at(partition, 20)),
      frame: () => left.shift() ?? { kind: "idle" },
    };
  }
}

function frame(through: Revision, text?: string, events = 1): FrameResult {
  const bytes = text === undefined ? undefined : new TextEncoder().encode(text);
  return { kind: "frame", frame: { through, bytes, events } };
}

/** A stream that has sent sequence 10 of every partition at time 0. */
function openStream(position: readonly Revision[] = []): StreamState {
  const state = createStreamState({
    filter: createTenantFilter(undefined),
    position: new Map(position.map((each) => [each.partition, each])),
    maxStalenessMs: MAX_STALENESS_MS,
    ageAtMs: AGE_MS,
  });
  joinAtStart(state, new Map(tails.views.map(({ ring }, partition) => [partition, ring])), 0);
  expect(step(state, 0)).toMatchObject({ kind: "write", message: { kind: "opened" } });
  return state;
}

/** Takes one step. Any write completes immediately. */
function step(state: StreamState, nowMs: number): NextStep {
  const next = nextMessage(state, tails.views, nowMs);
  changeCursors(state, next.changes, nowMs);
  if (next.kind === "write") {
    startWriting(state, next.message, nowMs);
    finishWriting(state, nowMs);
  }
  return next;
}

/** The kinds of all messages that are sent at one instant. */
function kinds(state: StreamState, nowMs: number): string[] {
  const next = step(state, nowMs);
  return next.kind === "wait" ? [] : [next.message.kind, ...kinds(state, nowMs)];
}

let tails: Tails;

beforeEach(() => {
  tails = new Tails();
});

describe("nextMessage", () => {
  it("waits until Progress is due if there are no new events", () => {
    const state = openStream();

    expect(step(state, 1)).toEqual({
      kind: "wait",
      untilMs: MAX_STALENESS_MS / 4,
      changes: [],
    });
  });

  it("does not change the state", () => {
    const state = openStream([at(1, 25)]);
    tails.addEvents(0, { kind: "unread" });
    const before = structuredClone({ ...state, filter: undefined });

    nextMessage(state, tails.views, 5);

    expect({ ...state, filter: undefined }).toEqual(before);
  });

  it("sends GoAway, then Reset, then Progress, then events", () => {
    const state = openStream();
    tails.addEvents(3, frame(at(3, 20), "news"));
    changeCursors(
      state,
      [{ partition: 5, cursor: { kind: "reset", at: at(5, 10), reason: "too-old" } }],
      0,
    );
    requestReconnect(state, 2000, 0);

    expect(kinds(state, MAX_STALENESS_MS / 4)).toEqual(["goaway", "reset", "progress", "batch"]);
  });

  it("sends one Reset for all partitions that were reset for the same reason", () => {
    const state = openStream();
    for (const partition of [2, 7]) {
      tails.addEvents(partition, { kind: "reset", at: at(partition, 20), reason: "too-old" });
    }
    tails.addEvents(9, { kind: "reset", at: at(9, 20), reason: "history-forked" });

    expect(step(state, 1)).toMatchObject({
      message: { kind: "reset", at: [at(2, 20), at(7, 20)], reason: "too-old" },
    });
    expect(step(state, 1)).toMatchObject({
      message: { kind: "reset", at: [at(9, 20)], reason: "history-forked" },
    });
  });

  it("covers filtered events with the next Progress", () => {
    const state = openStream();
    tails.addEvents(4, frame(at(4, 15)), frame(at(4, 20)));

    const quiet = step(state, 1);
    const progress = step(state, MAX_STALENESS_MS / 4);

    expect(quiet).toMatchObject({ kind: "wait" });
    expect(progress.kind === "write" && progress.message).toMatchObject({ kind: "progress" });
    expect(
      progress.kind === "write" && progress.message.kind === "progress"
        ? progress.message.ranges[4]
        : undefined,
    ).toEqual({ fromExclusive: at(4, 10), through: at(4, 20) });
  });

  it.each([
    [256, 1],
    [1, 32 * 1024],
  ])("takes partitions in turns, as many as fit beside %i events of %i bytes", (events, bytes) => {
    const state = openStream();
    tails.addEvents(0, frame(at(0, 12), "a".repeat(bytes), events), frame(at(0, 14), "b"));
    tails.addEvents(9, frame(at(9, 20), "c"), frame(at(9, 20), "c"));

    const expected = [1, 2].map((nowMs) => {
      const next = step(state, nowMs);
      return (
        next.kind === "write" &&
        next.message.kind === "batch" &&
        next.message.parts.map(({ through }) => through)
      );
    });

    expect(expected).toEqual([[at(0, 12)], [at(9, 20), at(0, 14)]]);
  });

  it("requests a log read once, and retries a failed one after a delay", () => {
    const state = openStream();
    const unread: FrameResult = { kind: "unread" };
    tails.addEvents(6, unread, unread, unread);

    const first = step(state, 10);
    expect(first.changes).toMatchObject([{ partition: 6, cursor: { kind: "reading" } }]);
    expect(step(state, 11).changes).toEqual([]);

    finishReading(state, 6, 20);
    expect(step(state, 21)).toMatchObject({ kind: "wait", untilMs: 120, changes: [] });
    expect(step(state, 120).changes).toMatchObject([{ cursor: { kind: "reading" } }]);
  });

  it("adds a partition that has caught up, and reports it immediately", () => {
    const state = openStream([at(8, 20)]);
    expect(nextDeadlineMs(state)).toBe(MAX_STALENESS_MS);
    tails.addEvents(8);

    expect(kinds(state, 50)).toEqual(["progress"]);
    expect(nextDeadlineMs(state)).toBe(AGE_MS);
  });

  it("sends nothing while a write is pending or after the stream has closed", () => {
    const state = openStream();
    tails.addEvents(0, frame(at(0, 20), "news"));
    const next = nextMessage(state, tails.views, 1);
    if (next.kind === "write") startWriting(state, next.message, 1);

    expect(next.kind).toBe("write");
    expect(step(state, 2)).toEqual({ kind: "wait", untilMs: Infinity, changes: [] });
    closeStream(state, "ended");
    expect(step(state, 3)).toEqual({ kind: "wait", untilMs: Infinity, changes: [] });
  });
});

describe("the deadlines of a stream", () => {
  it("request a reconnect at its maximum age, and end it when the window is over", () => {
    const state = openStream();

    expect(passedDeadline(state, AGE_MS - 1)).toBeUndefined();
    expect(passedDeadline(state, AGE_MS)).toBe("aged");
    requestReconnect(state, 2000, AGE_MS);

    expect(nextDeadlineMs(state)).toBe(AGE_MS + 2000);
    expect(passedDeadline(state, AGE_MS + 2000)).toBe("drained");
  });

  it("keep the earlier of two planned ends", () => {
    const state = openStream();

    expect(requestReconnect(state, 2000, 0)).toBe(true);
    expect(requestReconnect(state, 3000, 0)).toBe(false);
    expect(requestReconnect(state, 1000, 0)).toBe(true);

    expect(nextDeadlineMs(state)).toBe(1000);
  });

  it("end it if a write stays pending for L, or the client stays ahead for L", () => {
    const slow = openStream();
    startWriting(slow, { kind: "goaway", withinMs: 1 }, 100);
    const behind = openStream([at(1, 30)]);

    expect(passedDeadline(slow, 100 + MAX_STALENESS_MS - 1)).toBeUndefined();
    expect(passedDeadline(slow, 100 + MAX_STALENESS_MS)).toBe("too-slow");
    expect(passedDeadline(behind, MAX_STALENESS_MS - 1)).toBeUndefined();
    expect(passedDeadline(behind, MAX_STALENESS_MS)).toBe("behind");
  });
});
