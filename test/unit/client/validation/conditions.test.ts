import type { BindingMode } from "#client/base/session.ts";
import type { SessionSnapshot } from "#client/cache/entry-table.ts";
import { checkConditions, type ResolvedConditions } from "#client/validation/conditions.ts";
import { describe, expect, it } from "vitest";

import { rev, session } from "../support/fixtures.ts";

const NOTHING: ResolvedConditions = {
  audienceClientIds: [],
  binding: undefined,
  minAal: 0,
  maxAuthAgeMs: undefined,
  requiredAmr: [],
};

function snapshot(overrides: Partial<SessionSnapshot> = {}): SessionSnapshot {
  return {
    session: session({ aal: 2, amr: ["pwd", "otp"], clientId: "web" }),
    asOf: rev(0),
    issued: rev(0),
    validForMs: 1_000,
    superseded: false,
    authenticationAgeMs: 1_000,
    tokenFamily: undefined,
    ...overrides,
  };
}

function callWith(conditions: Partial<ResolvedConditions>) {
  return { allowsAnonymous: false, conditions: { ...NOTHING, ...conditions } };
}

function verdict(conditions: Partial<ResolvedConditions>, cached = snapshot(), ageMs = 0): string {
  const result = checkConditions(cached, callWith(conditions), ageMs);
  return result.kind === "met" ? "met" : result.outcome;
}

describe("conditions", () => {
  it("are met in combination exactly if each one is met (S-11)", () => {
    const parts = [
      { met: { minAal: 2 }, unmet: { minAal: 3 } },
      { met: { requiredAmr: ["otp"] }, unmet: { requiredAmr: ["otp", "hwk"] } },
      { met: { maxAuthAgeMs: 1_000 }, unmet: { maxAuthAgeMs: 999 } },
      { met: { audienceClientIds: ["web"] }, unmet: { audienceClientIds: ["app"] } },
    ];
    for (let bits = 0; bits < 3 ** parts.length; bits += 1) {
      const chosen = parts.map((part, index) => ({
        part,
        digit: Math.floor(bits / 3 ** index) % 3,
      }));
      const conditions = Object.assign(
        {},
        ...chosen.map(({ part, digit }) =>
          digit === 0 ? {} : digit === 1 ? part.met : part.unmet,
        ),
      ) as Partial<ResolvedConditions>;
      const isMet = chosen.every(({ digit }) => digit !== 2);

      expect(verdict(conditions) === "met").toBe(isMet);
    }
  });

  it("add the time in the cache to the authentication age", () => {
    expect(verdict({ maxAuthAgeMs: 1_500 }, snapshot(), 500)).toBe("met");
    expect(verdict({ maxAuthAgeMs: 1_500 }, snapshot(), 501)).toBe("authentication-too-old");
  });

  it("are not met by an authentication of unknown age", () => {
    const unknown = snapshot({ authenticationAgeMs: undefined });

    expect(verdict({ maxAuthAgeMs: 1_000_000 }, unknown)).toBe("authentication-too-old");
    expect(verdict({}, unknown)).toBe("met");
  });

  it("are checked in the same order as in the authority", () => {
    const everything = { audienceClientIds: ["app"], minAal: 3, maxAuthAgeMs: 0 };

    expect(verdict(everything)).toBe("not-found");
    expect(verdict({ ...everything, audienceClientIds: [] })).toBe("insufficient-aal");
  });

  it.each<[BindingMode, string, string]>([
    ["off", "10.0.0.2", "met"],
    ["warn", "10.0.0.2", "met"],
    ["enforce", "10.0.0.2", "binding-mismatch"],
    ["enforce", "10.0.0.1", "met"],
    ["enforce", "", "binding-mismatch"],
  ])("compare an address under %s: %s is %s", (mode, ipAddress, outcome) => {
    const bound = snapshot({
      session: session({
        device: { id: "", name: "", ipAddress: "10.0.0.1", userAgent: "" },
        bindingPolicy: {
          ipAddress: mode,
          userAgent: "off",
          deviceId: "off",
          ipPrefixV4: 0,
          ipPrefixV6: 0,
        },
      }),
    });

    expect(verdict({ binding: { ipAddress, userAgent: "", deviceId: "" } }, bound)).toBe(outcome);
  });

  it("name the fields that differ if the policy only warns", () => {
    const bound = snapshot({
      session: session({
        bindingPolicy: {
          ipAddress: "warn",
          userAgent: "off",
          deviceId: "warn",
          ipPrefixV4: 0,
          ipPrefixV6: 0,
        },
      }),
    });
    const binding = { ipAddress: "10.0.0.2", userAgent: "", deviceId: "d" };

    expect(checkConditions(bound, callWith({ binding }), 0)).toEqual({
      kind: "met",
      bindingWarnings: ["ip_address", "device_id"],
    });
    expect(checkConditions(bound, callWith({}), 0)).toEqual({ kind: "met", bindingWarnings: [] });
  });

  it("treat a field that is empty on both sides as a mismatch (S-11)", () => {
    const unknown = snapshot({
      session: session({
        device: { id: "", name: "", ipAddress: "", userAgent: "" },
        bindingPolicy: {
          ipAddress: "warn",
          userAgent: "warn",
          deviceId: "warn",
          ipPrefixV4: 0,
          ipPrefixV6: 0,
        },
      }),
    });
    const binding = { ipAddress: "", userAgent: "", deviceId: "" };

    expect(checkConditions(unknown, callWith({ binding }), 0)).toEqual({
      kind: "met",
      bindingWarnings: ["ip_address", "user_agent", "device_id"],
    });
  });
});
