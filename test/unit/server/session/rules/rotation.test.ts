import { rotateImmediately, rotateWithGrace } from "#server/session/rules/rotation.ts";
import { findToken, type TokenSlots } from "#server/session/rules/token-slots.ts";
import * as fc from "fast-check";
import { describe, expect, it } from "vitest";

// test/store/contract/rules covers single rotations. These tests cover sequences of them.

const RETIRED_TOKENS_MAX = 4;
const fresh: TokenSlots = { current: "t0", previous: undefined, retired: [] };

describe("the tokens of a session", () => {
  it.each([
    [29_999, { kind: "previous", graceLeftMs: 1 }],
    [30_000, { kind: "retired", endedAtMs: 30_000 }],
    [30_001, { kind: "retired", endedAtMs: 30_000 }],
  ])("keep the previous token valid until its grace period ends, at %i", (nowMs, status) => {
    const slots = rotateWithGrace(fresh, "t1", { nowMs: 0, graceMs: 30_000 });

    expect(findToken(slots, "t0", nowMs)).toEqual(status);
    expect(findToken(slots, "t1", nowMs)).toEqual({ kind: "current" });
  });

  it("retire the grace-period token on a second rotation", () => {
    const first = rotateWithGrace(fresh, "t1", { nowMs: 0, graceMs: 30_000 });
    const second = rotateWithGrace(first, "t2", { nowMs: 1_000, graceMs: 30_000 });

    expect(findToken(second, "t0", 1_000)).toEqual({ kind: "retired", endedAtMs: 1_000 });
    expect(findToken(second, "t1", 1_000)).toEqual({ kind: "previous", graceLeftMs: 30_000 });
  });

  it("record when a grace period ended, even long afterwards", () => {
    const first = rotateWithGrace(fresh, "t1", { nowMs: 0, graceMs: 30_000 });
    const later = rotateImmediately(first, "t2", 90_000);

    expect(findToken(later, "t0", 90_000)).toEqual({ kind: "retired", endedAtMs: 30_000 });
    expect(findToken(later, "t1", 90_000)).toEqual({ kind: "retired", endedAtMs: 90_000 });
  });

  it("retire the current and the grace-period token on an immediate rotation", () => {
    const first = rotateWithGrace(fresh, "t1", { nowMs: 0, graceMs: 30_000 });
    const next = rotateImmediately(first, "t2", 1_000);

    expect(next.previous).toBeUndefined();
    for (const digest of ["t0", "t1"]) {
      expect(findToken(next, digest, 1_000)).toEqual({ kind: "retired", endedAtMs: 1_000 });
    }
  });

  it("are bounded, have one current token, and never revive a retired one", async () => {
    const rotation = fc.record({
      kind: fc.constantFrom("grace", "at-once"),
      afterMs: fc.nat({ max: 60_000 }),
    });

    await fc.assert(
      fc.property(fc.array(rotation, { maxLength: 12 }), (rotations) => {
        let slots = fresh;
        let nowMs = 0;
        const ended = new Set<string>();
        for (const [index, { kind, afterMs }] of rotations.entries()) {
          nowMs += afterMs;
          const successor = `t${index + 1}`;
          slots =
            kind === "grace"
              ? rotateWithGrace(slots, successor, { nowMs, graceMs: 30_000 })
              : rotateImmediately(slots, successor, nowMs);
          for (let token = 0; token <= index; token += 1) {
            const status = findToken(slots, `t${token}`, nowMs).kind;
            if (status === "retired" || status === "unknown") {
              ended.add(`t${token}`);
            }
            expect(status).not.toBe("current");
            expect(ended.has(`t${token}`) && status === "previous").toBe(false);
          }
          expect(findToken(slots, successor, nowMs)).toEqual({ kind: "current" });
          expect(slots.retired.length).toBeLessThanOrEqual(RETIRED_TOKENS_MAX);
        }
      }),
    );
  });
});
