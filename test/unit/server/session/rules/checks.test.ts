import { evaluateBinding, evaluateRequirements } from "#server/session/rules/checks.js";
import { describe, expect, it } from "vitest";

// The comparisons are rows of test/store/contract/rules. These two cases TypeScript has alone: in Lua
// the script that answers a token calls neither function where nothing is asked.

const device = { id: "laptop", ipAddress: "192.0.2.7", userAgent: "Firefox" };
const modes = { ipAddress: "enforce", userAgent: "enforce", deviceId: "enforce" } as const;

describe("a binding", () => {
  it("is left to the caller where nothing is presented", () => {
    expect(evaluateBinding(undefined, { device, modes })).toEqual({
      mismatch: false,
      warnings: [],
    });
  });
});

describe("requirements", () => {
  it("that are not there hold for a session that knows nothing", () => {
    const nothing = { aal: 0, amr: [], authenticatedAtMs: undefined };

    expect(evaluateRequirements(undefined, nothing, 5_000)).toBeUndefined();
  });
});
