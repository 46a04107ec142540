import { applySessionLimit } from "#server/session/rules/session-limit.ts";
import * as fc from "fast-check";
import { describe, expect, it } from "vitest";

// test/store/contract/rules covers which sessions are evicted.

const live = ["a", "b", "c"].map((sessionId) => ({ sessionId, lastSeenAtMs: 40 }));

describe("a session limit", () => {
  it("that denies reports the number of live sessions", () => {
    expect(applySessionLimit(live, { max: 3, action: "deny" })).toEqual({
      kind: "deny",
      liveSessions: 3,
    });
  });

  it("evicts just enough sessions to admit one more", async () => {
    const candidates = fc.array(fc.nat({ max: 5 }), { maxLength: 20 });
    const action = fc.constantFrom("evict-oldest" as const, "evict-least-recently-used" as const);

    await fc.assert(
      fc.property(candidates, fc.integer({ min: 1, max: 10 }), action, (uses, max, chosen) => {
        const sessions = uses.map((lastSeenAtMs, index) => ({
          sessionId: `s${index}`,
          lastSeenAtMs,
        }));

        const decision = applySessionLimit(sessions, { max, action: chosen });

        const evicted = decision.kind === "admit" ? decision.evict : expect.fail("denied");
        expect(new Set(evicted).size).toBe(evicted.length);
        expect(sessions.length - evicted.length + 1).toBe(Math.min(sessions.length + 1, max));
      }),
    );
  });
});
