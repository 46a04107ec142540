import { HeldRecords } from "#server/store/redis/held-records.ts";
import { describe, expect, it } from "vitest";

import { ManualClock } from "../../../../kit/time/manual-clock.ts";

/** Holds `count` records of one size, and returns how many of them remain. */
function remainingOf(count: number, bytes: number): number {
  const held = new HeldRecords(new ManualClock());
  const data = Buffer.alloc(bytes);
  const ids = Array.from({ length: count }, (_, index) => `s${index}`);
  for (const sessionId of ids) held.hold({ sessionId, data, version: 1, state: "active" }, 1);
  return ids.filter((id) => held.get(id) !== undefined).length;
}

describe("HeldRecords", () => {
  it("holds at most 20,000 records", () => {
    expect(remainingOf(30_000, 1)).toBe(20_000);
  });

  it("holds at most 16 MiB", () => {
    expect(remainingOf(24, 2 ** 20)).toBe(16);
  });

  it("drops a record after two minutes without use", () => {
    const clock = new ManualClock();
    const held = new HeldRecords(clock);
    const data = Buffer.from([0, 200, 255]);
    held.hold({ sessionId: "s", data, version: 1, state: "active" }, 1);

    const found = [1, 2].map(() => {
      clock.advance(60_000);
      held.expire();
      return held.get("s")?.data;
    });

    expect(found).toEqual([data, undefined]);
  });
});
