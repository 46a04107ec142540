import { SHIPPED_POLICIES } from "#server/session/shipped-policies.ts";
import { describe, expect } from "vitest";

import type { ContractCase, World } from "../world.ts";

const MINUTE_MS = 60_000;
const HOUR_MS = 60 * MINUTE_MS;
const DAY_MS = 24 * HOUR_MS;

/** The maximum overall and inactivity timeouts that NIST SP 800-63B-4 allows at each level. */
const NIST = {
  AAL1: { overallMs: 30 * DAY_MS, inactivityMs: undefined },
  AAL2: { overallMs: DAY_MS, inactivityMs: HOUR_MS },
  AAL3: { overallMs: 12 * HOUR_MS, inactivityMs: 15 * MINUTE_MS },
} as const;

/** The NIST assurance level whose timeouts each built-in policy must meet. */
const LEVELS = {
  default: "AAL2",
  anonymous: "AAL2",
  web: "AAL2",
  "remember-me": "AAL1",
  banking: "AAL3",
} as const satisfies Readonly<Record<string, keyof typeof NIST>>;

/** Tests the timeouts of the built-in policies on real sessions (S-07). */
export function describeShippedPolicies(test: ContractCase): void {
  describe("the built-in policies", () => {
    test("every built-in policy with fixed timeouts is assigned a NIST assurance level in this test", () => {
      // The timeouts of `express-session` are only ceilings for those of the application's cookie.
      expect([...Object.keys(LEVELS), "express-session"]).toEqual([...SHIPPED_POLICIES.keys()]);
      return Promise.resolve();
    });

    for (const [name, level] of Object.entries(LEVELS)) {
      const { overallMs, inactivityMs } = NIST[level];
      const policy = SHIPPED_POLICIES.get(name) ?? expect.fail(name);

      test(`a constantly used session under the ${name} policy expires within the NIST ${level} overall timeout`, async (world) => {
        const session = await world.create({ policy });
        const { absoluteTimeoutMs, idleTimeoutMs } = policy;
        await useUntil(world, session, {
          endMs: absoluteTimeoutMs,
          everyMs: idleTimeoutMs === 0 ? DAY_MS : idleTimeoutMs / 2,
        });

        await world.setTime(absoluteTimeoutMs - 1);
        expect(await world.outcome(session)).toBe("valid");
        await world.setTime(absoluteTimeoutMs);
        expect(await world.outcome(session)).toBe("expired-absolute");
        expect(absoluteTimeoutMs).toBeLessThanOrEqual(overallMs);
      });

      if (inactivityMs === undefined) continue;
      test(`an idle session under the ${name} policy expires within the NIST ${level} inactivity timeout`, async (world) => {
        const session = await world.create({ policy });

        await world.setTime(policy.idleTimeoutMs - 1);
        expect(await world.outcome(session)).toBe("valid");
        await world.setTime(policy.idleTimeoutMs);
        expect(await world.outcome(session)).toBe("expired-idle");
        expect(policy.idleTimeoutMs).toBeLessThanOrEqual(inactivityMs);
      });
    }
  });
}

async function useUntil(
  world: World,
  session: Parameters<World["touch"]>[0],
  { endMs, everyMs }: { readonly endMs: number; readonly everyMs: number },
): Promise<void> {
  for (let atMs = everyMs; atMs < endMs; atMs += everyMs) {
    await world.setTime(atMs);
    expect((await world.touch(session)).outcome).toBe("valid");
  }
}
