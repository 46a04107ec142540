import { evaluateBinding, evaluateRequirements } from "#server/session/rules/checks.ts";
import { describe, expect, it } from "vitest";

// test/store/contract/rules covers the comparisons. These two cases exist only in TypeScript,
// because the Lua script calls neither function if the request has no such condition.

const device = { id: "laptop", ipAddress: "192.0.2.7", userAgent: "Firefox" };
const modes = { ipAddress: "enforce", userAgent: "enforce", deviceId: "enforce" } as const;

describe("a binding", () => {
  it("is not checked if the request presents no device", () => {
    expect(evaluateBinding(undefined, { device, modes })).toEqual({
      mismatch: false,
      warnings: [],
    });
  });
});

describe("requirements", () => {
  it("that are absent pass a session without authentication data", () => {
    const noAuthentication = { aal: 0, amr: [], authenticatedAtMs: undefined };

    expect(evaluateRequirements(undefined, noAuthentication, 5_000)).toBeUndefined();
  });
});
