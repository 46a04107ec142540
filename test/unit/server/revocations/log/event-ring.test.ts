import { EventRing, type RingEntry } from "#server/revocations/log/event-ring.ts";
import type { Revision } from "#server/session/revision.ts";
import { describe, expect, it } from "vitest";

function at(sequence: number, generation = 7): Revision {
  return { partition: 3, generation, sequence };
}

function entry(sequence: number, generation = 7): RingEntry {
  return {
    revision: at(sequence, generation),
    atMs: sequence,
    tenantId: "acme",
    bytes: new Uint8Array(),
  };
}

function filled(capacity: number, count: number): EventRing {
  const ring = new EventRing(capacity, at(10));
  for (let index = 1; index <= count; index += 1) ring.append(entry(10 + index));
  return ring;
}

describe("EventRing", () => {
  it("retains every appended event up to its capacity", () => {
    const ring = filled(4, 4);

    expect(ring.size).toBe(4);
    expect(ring.locate(at(10))).toBe("inside");
    expect(ring.slice(at(10), ring.head, 10).map(({ revision }) => revision.sequence)).toEqual([
      11, 12, 13, 14,
    ]);
  });

  it("drops the oldest event on overflow, and locates earlier revisions as 'before'", () => {
    const ring = filled(4, 5);

    expect(ring.size).toBe(4);
    expect(ring.locate(at(10))).toBe("before");
    expect(ring.locate(at(11))).toBe("inside");
    expect(ring.slice(at(11), ring.head, 10).map(({ revision }) => revision.sequence)).toEqual([
      12, 13, 14, 15,
    ]);
  });

  it("locates its head as 'current', later revisions as 'after' and older generations as 'before'", () => {
    const ring = filled(4, 2);

    expect(ring.locate(at(12))).toBe("current");
    expect(ring.locate(at(13))).toBe("after");
    expect(ring.locate(at(0, 8))).toBe("after");
    expect(ring.locate(at(12, 6))).toBe("before");
  });

  it("rejects an event after a gap or from another generation", () => {
    const ring = filled(4, 2);

    expect(() => {
      ring.append(entry(14));
    }).toThrow("Cannot append event 14 to the ring buffer of partition 3: expected event 13");
    expect(() => {
      ring.append(entry(13, 8));
    }).toThrow("Cannot append");
  });

  it("is empty after a restart, and continues from the new revision", () => {
    const ring = filled(4, 4);

    ring.restart(at(0, 8));

    expect(ring.locate(at(14))).toBe("before");
    expect(ring.locate(at(0, 8))).toBe("current");
    ring.append(entry(1, 8));
    expect(ring.slice(at(0, 8), ring.head, 10)).toHaveLength(1);
  });
});
