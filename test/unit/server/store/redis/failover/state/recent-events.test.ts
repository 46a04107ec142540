import type { RevocationEvent } from "#server/session/event.js";
import { RecentEvents } from "#server/store/redis/failover/state/recent-events.js";
import { describe, expect, it } from "vitest";

import { ManualClock } from "../../../../../../kit/time/manual-clock.js";

const PARTITION = 5;
const KEPT_MS = 300_000;

function start(keptMax = 100): { clock: ManualClock; memory: RecentEvents } {
  const clock = new ManualClock();
  return { clock, memory: new RecentEvents({ clock, keptMs: KEPT_MS, keptMax }) };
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

function remembered(memory: RecentEvents): readonly number[] {
  return memory.latestFirst(PARTITION).map(({ event: { revision } }) => revision.sequence);
}

describe("the events that a replica remembers", () => {
  it("are told latest first, in whatever order they became known", () => {
    const { memory } = start();

    for (const sequence of [2, 4, 3]) memory.remember(event(sequence));
    memory.remember(event(1), 60_000);

    expect(remembered(memory)).toEqual([4, 3, 2, 1]);
  });

  it("are forgotten after their time, counted from when they happened", () => {
    const { clock, memory } = start();
    memory.remember(event(2));
    memory.remember(event(1), 60_000);

    clock.advance(KEPT_MS - 60_000);
    expect(remembered(memory)).toEqual([2]);

    clock.advance(60_000);
    expect(remembered(memory)).toEqual([]);
    expect(memory.remember(event(1), KEPT_MS)).toBe(false);
  });

  it("are a bounded number: the oldest go, and no older ones are taken in", () => {
    const { memory } = start(2);

    for (const sequence of [2, 3, 4]) memory.remember(event(sequence));

    expect(memory.remember(event(1), 1)).toBe(false);
    expect(remembered(memory)).toEqual([4, 3]);
  });

  it("are looked for where they were said again", () => {
    const { memory } = start();
    memory.remember(event(7));
    memory.remember(event(1, 2));

    const place = { partition: PARTITION, generation: 2, sequence: 3 };
    memory.hold(place, [...memory.latestFirst(PARTITION)].slice(1), 0);

    expect(memory.latestFirst(PARTITION).map((each) => each.place)).toEqual([
      place,
      event(1, 2).revision,
    ]);
    expect(memory.isHeldBy(place)).toBe(true);
    expect(memory.isHeldBy({ ...place, generation: 3 })).toBe(false);
  });

  it("are remembered anew where they were said again", () => {
    const { clock, memory } = start();
    memory.remember(event(1));
    const lost = memory.latestFirst(PARTITION);

    clock.advance(KEPT_MS - 1_000);
    const again = { ...event(1), revision: event(5, 2).revision };
    memory.remember(again);
    memory.hold(again.revision, lost, 0);
    clock.advance(KEPT_MS - 1_000);

    expect(remembered(memory)).toEqual([1]);
  });

  it("may be missing again once a replaced primary told of one, until they were looked for", () => {
    const { memory } = start();
    const place = { partition: PARTITION, generation: 2, sequence: 0 };
    memory.hold(place, [], 0);

    memory.noteStray(PARTITION);
    expect(memory.isHeldBy(place)).toBe(false);
    const strays = memory.strays(PARTITION);
    memory.noteStray(PARTITION);
    memory.hold(place, [], strays);
    expect(memory.isHeldBy(place)).toBe(false);

    memory.hold(place, [], memory.strays(PARTITION));
    expect(memory.isHeldBy(place)).toBe(true);
  });
});
