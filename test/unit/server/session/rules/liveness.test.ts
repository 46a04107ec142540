import { findExpiry, idleDeadlineMs } from "#server/session/rules/liveness.js";
import { describe, expect, it } from "vitest";

// Deadlines and touches are rows of test/store/contract/rules.

const lifetime = { lastSeenAtMs: 1_000, idleTimeoutMs: 60_000, absoluteDeadlineMs: 100_000 };

describe("an expiry", () => {
  it("has no reason and nobody who caused it", () => {
    expect(findExpiry(lifetime, 70_000)?.end).toEqual({
      reason: "unspecified",
      atMs: 61_000,
      initiatingEntity: "unspecified",
      reasonUser: "",
    });
  });

  it("of idleness does not exist where the timeout is zero", () => {
    expect(idleDeadlineMs({ ...lifetime, idleTimeoutMs: 0 })).toBe(Number.POSITIVE_INFINITY);
  });
});
