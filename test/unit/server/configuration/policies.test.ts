import { formatDuration } from "#server/base/duration.ts";
import type { DurationBounds } from "#server/configuration/fields.ts";
import { POLICY_DURATIONS, resolvePolicies } from "#server/configuration/policies.ts";
import { policySchema } from "#server/configuration/policy-schema.ts";
import { DEFAULT_POLICY, DEFAULT_POLICY_NAME } from "#server/session/policy.ts";
import { SHIPPED_POLICIES } from "#server/session/shipped-policies.ts";
import { describe, expect, it } from "vitest";

const DURATIONS = Object.entries<DurationBounds>(POLICY_DURATIONS);

describe("policies", () => {
  it("always include the default policy, which can be overridden", () => {
    expect(resolvePolicies({}).get(DEFAULT_POLICY_NAME)).toEqual(DEFAULT_POLICY);
    expect(
      resolvePolicies({ default: { idleTimeoutMs: 5000 } }).get(DEFAULT_POLICY_NAME),
    ).toMatchObject({ idleTimeoutMs: 5000, retentionMs: DEFAULT_POLICY.retentionMs });
  });

  it("inherit each unset key from the built-in policy of the same name", () => {
    const policies = resolvePolicies({ banking: { binding: { ipAddress: "warn" } }, mine: {} });

    expect(policies.get("banking")).toMatchObject({
      idleTimeoutMs: 900_000,
      minAal: 2,
      binding: { ipAddress: "warn", deviceId: "enforce", ipPrefixV4: 24 },
    });
    expect(policies.get("mine")).toEqual(DEFAULT_POLICY);
    expect(policies.get("remember-me")).toBe(SHIPPED_POLICIES.get("remember-me"));
  });

  it("can limit sessions per device only if they also limit sessions per subject", () => {
    const unbounded = { maxSessionsPerSubject: 0, maxSessionsPerDevice: 1 };

    expect(() => resolvePolicies({ web: unbounded })).toThrow(
      'Cannot use the policy "web": maxSessionsPerDevice: it must be 0 if max_sessions_per_subject is 0',
    );
    expect(() => resolvePolicies({ web: { maxSessionsPerDevice: 1 } })).not.toThrow();
  });

  it.each(DURATIONS)(
    "enforce the same bounds for %s in code and in the configuration file",
    (name, bounds) => {
      const { min, max, zero } = bounds;
      const key = name
        .replace(/Ms$/, "")
        .replaceAll(/[A-Z]/g, (letter) => `_${letter.toLowerCase()}`);
      function isAccepted(ms: number): boolean {
        const inFile = policySchema.safeParse({ [key]: formatDuration(ms) }).success;
        try {
          resolvePolicies({ web: { [name]: ms } });
        } catch (error) {
          expect(String(error)).toContain(`Cannot use the policy "web": ${name}`);
          expect(inFile).toBe(false);
          return false;
        }
        expect(inFile).toBe(true);
        return true;
      }

      expect([min, max].map(isAccepted)).toEqual([true, true]);
      expect([min - 1, max + 1].map(isAccepted)).toEqual([false, false]);
      expect(isAccepted(0)).toBe(min === 0 || zero !== undefined);
    },
  );
});

it.for([
  ["default", {}, 100, "evict-least-recently-used"],
  ["remember-me", { idleTimeoutMs: 5000 }, 100, "evict-least-recently-used"],
  ["mine", { maxSessionsPerDevice: 1 }, 100, "evict-least-recently-used"],
  ["web", {}, 3, "evict-oldest"],
  ["banking", {}, 3, "evict-oldest"],
  ["default", { maxSessionsPerSubject: 5 }, 5, "evict-oldest"],
  ["remember-me", { limitAction: "deny" }, 3, "deny"],
  ["express-session", { allowSecretNames: true, maxSessionsPerSubject: 5 }, 5, "evict-oldest"],
  ["express-session", { allowSecretNames: true, limitAction: "deny" }, 0, "deny"],
] as const)("the policy %s with %j has the limit %d and %s", ([name, override, max, action]) => {
  expect(resolvePolicies({ [name]: override }).get(name)).toMatchObject({
    maxSessionsPerSubject: max,
    limitAction: action,
  });
});
