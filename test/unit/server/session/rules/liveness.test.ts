import { findExpiry, idleDeadlineMs } from "#server/session/rules/liveness.ts";
import { describe, expect, it } from "vitest";

// test/store/contract/rules covers deadlines and touches.

const lifetime = { lastSeenAtMs: 1_000, idleTimeoutMs: 60_000, absoluteDeadlineMs: 100_000 };

describe("an expiry", () => {
  it("has no reason and no initiating entity", () => {
    expect(findExpiry(lifetime, 70_000)?.end).toEqual({
      reason: "unspecified",
      atMs: 61_000,
      initiatingEntity: "unspecified",
      reasonUser: "",
    });
  });

  it("has no idle deadline if the idle timeout is zero", () => {
    expect(idleDeadlineMs({ ...lifetime, idleTimeoutMs: 0 })).toBe(Number.POSITIVE_INFINITY);
  });
});
