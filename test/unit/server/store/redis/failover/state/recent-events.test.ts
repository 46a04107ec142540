import type { RevocationEvent } from "#server/session/event.ts";
import { RecentEvents } from "#server/store/redis/failover/state/recent-events.ts";
import { describe, expect, it } from "vitest";

import { ManualClock } from "../../../../../../kit/time/manual-clock.ts";

const PARTITION = 5;
const RETENTION_MS = 300_000;

function start(capacity = 100): { clock: ManualClock; events: RecentEvents } {
  const clock = new ManualClock();
  return { clock, events: new RecentEvents({ clock, retentionMs: RETENTION_MS, capacity }) };
}

function event(sequence: number, generation = 1): RevocationEvent {
  return {
    revision: { partition: PARTITION, generation, sequence },
    eventId: `event-${sequence}`,
    kind: "revoked",
    trigger: undefined,
    target: { kind: "all" },
    cutoff: undefined,
    tenantId: "",
    reason: "admin",
    initiatingEntity: "admin",
    atMs: 0,
  };
}

function remembered(events: RecentEvents): readonly number[] {
  return events.listNewestFirst(PARTITION).map(({ event: { revision } }) => revision.sequence);
}

describe("an instance's recent events", () => {
  it("are listed latest first, whatever order they arrived in", () => {
    const { events } = start();

    for (const sequence of [2, 4, 3]) events.remember(event(sequence));
    events.remember(event(1), 60_000);

    expect(remembered(events)).toEqual([4, 3, 2, 1]);
  });

  it("expire after the retention period, counted from when they happened", () => {
    const { clock, events } = start();
    events.remember(event(2));
    events.remember(event(1), 60_000);

    clock.advance(RETENTION_MS - 60_000);
    expect(remembered(events)).toEqual([2]);

    clock.advance(60_000);
    expect(remembered(events)).toEqual([]);
    expect(events.remember(event(1), RETENTION_MS)).toBe(false);
  });

  it("are limited in number: the oldest are evicted, and older ones are rejected", () => {
    const { events } = start(2);

    for (const sequence of [2, 3, 4]) events.remember(event(sequence));

    expect(events.remember(event(1), 1)).toBe(false);
    expect(remembered(events)).toEqual([4, 3]);
  });

  it("are expected at the revision where they were replayed", () => {
    const { events } = start();
    events.remember(event(7));
    events.remember(event(1, 2));

    const effectRevision = { partition: PARTITION, generation: 2, sequence: 3 };
    events.recordReplay(effectRevision, [...events.listNewestFirst(PARTITION)].slice(1), 0);

    expect(events.listNewestFirst(PARTITION).map((each) => each.effectRevision)).toEqual([
      effectRevision,
      event(1, 2).revision,
    ]);
    expect(events.generationHasAllEvents(effectRevision)).toBe(true);
    expect(events.generationHasAllEvents({ ...effectRevision, generation: 3 })).toBe(false);
  });

  it("get a new retention period when they are replayed", () => {
    const { clock, events } = start();
    events.remember(event(1));
    const lost = events.listNewestFirst(PARTITION);

    clock.advance(RETENTION_MS - 1_000);
    const again = { ...event(1), revision: event(5, 2).revision };
    events.remember(again);
    events.recordReplay(again.revision, lost, 0);
    clock.advance(RETENTION_MS - 1_000);

    expect(remembered(events)).toEqual([1]);
  });

  it("must be checked again after a replaced primary has reported one", () => {
    const { events } = start();
    const effectRevision = { partition: PARTITION, generation: 2, sequence: 0 };
    events.recordReplay(effectRevision, [], 0);

    events.recordLateArrival(PARTITION);
    expect(events.generationHasAllEvents(effectRevision)).toBe(false);
    const lateArrivalCount = events.lateArrivalCount(PARTITION);
    events.recordLateArrival(PARTITION);
    events.recordReplay(effectRevision, [], lateArrivalCount);
    expect(events.generationHasAllEvents(effectRevision)).toBe(false);

    events.recordReplay(effectRevision, [], events.lateArrivalCount(PARTITION));
    expect(events.generationHasAllEvents(effectRevision)).toBe(true);
  });
});
