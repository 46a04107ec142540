import { ReapQueue } from "#server/store/memory/partition/reap-queue.ts";
import * as fc from "fast-check";
import { describe, expect, it } from "vitest";

describe("the reaper's queue", () => {
  it("returns each id once, ordered by its latest due time and then by id, as Redis does", async () => {
    const id = fc.nat({ max: 20 }).map((number) => `s${number}`);
    const change = fc.oneof(
      fc.record({ kind: fc.constant("set"), id, atMs: fc.nat({ max: 100 }) }),
      fc.record({ kind: fc.constant("delete"), id, atMs: fc.constant(0) }),
    );

    await fc.assert(
      fc.property(fc.array(change, { maxLength: 80 }), (changes) => {
        const queue = new ReapQueue();
        const expected = new Map<string, number>();
        for (const { kind, id: sessionId, atMs } of changes) {
          if (kind === "set") {
            queue.set(sessionId, atMs);
            expected.set(sessionId, atMs);
          } else {
            queue.delete(sessionId);
            expected.delete(sessionId);
          }
        }

        expect(queue.size).toBe(expected.size);
        const found: string[] = [];
        for (let next = queue.firstDue(100); next !== undefined; next = queue.firstDue(100)) {
          found.push(next);
          queue.delete(next);
        }
        const byInstant = [...expected].sort(([a, aMs], [b, bMs]) =>
          aMs === bMs ? (a < b ? -1 : 1) : aMs - bMs,
        );
        expect(found).toEqual(byInstant.map(([sessionId]) => sessionId));
      }),
    );
  });

  it("returns no id before it is due", () => {
    const queue = new ReapQueue();
    queue.set("a", 1_000);

    expect(queue.firstDue(999)).toBeUndefined();
    expect(queue.firstDue(1_000)).toBe("a");
    queue.set("a", 2_000);
    expect(queue.firstDue(1_999)).toBeUndefined();
  });
});
