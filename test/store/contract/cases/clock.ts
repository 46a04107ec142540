import { describe, expect } from "vitest";

import {
  type ContractCase,
  freshDigest,
  PARTITION,
  type SessionCredential,
  type World,
} from "../world.ts";

const IDLE = { idleTimeoutMs: 60_000 };
const HOUR_MS = 3_600_000;

/** Tests how a partition's time behaves when the store's clock is changed (R6, F-24). */
export function describeClock(test: ContractCase): void {
  describe("a store clock that is set back", () => {
    test("setting the clock back does not revive a session already reported as expired, F-24", async (world) => {
      const session = await world.create({ policy: IDLE });
      await world.setTime(60_000);
      expect(await world.outcome(session)).toBe("expired-idle");

      await world.setTime(60_000 - HOUR_MS);

      expect(await world.outcome(session)).toBe("expired-idle");
      expect(await world.state(session)).toBe("expired");
      expect(await touched(world, session)).toBe("expired-idle");
      expect((await world.tryRotate(session, "periodic")).kind).toBe("refused");
    });

    test("setting the clock back does not delay a session's idle expiry, F-24", async (world) => {
      const session = await world.create({ policy: IDLE });

      await world.setTime(-HOUR_MS);
      await world.elapse(60_000);

      // The store counts 0.1% less than the process measured, in case the process's clock runs
      // fast.
      expect(await world.outcome(session)).toBe("valid");
      await world.elapse(100);
      expect(await world.outcome(session)).toBe("expired-idle");
    });

    test("store time never falls below the time seen by a rejected validation", async (world) => {
      const session = await world.create({ policy: IDLE });
      await world.setTime(60_000);
      const unknown = { sessionId: session.sessionId, tokenDigest: freshDigest() };
      expect(await world.outcome(unknown)).toBe("not-found");

      await world.setTime(0);

      expect(await world.outcome(session)).toBe("expired-idle");
    });

    test("store time never falls below the time seen by a read of the revocation log", async (world) => {
      const session = await world.create({ policy: IDLE });
      await world.setTime(60_000);
      await world.head();

      await world.setTime(0);

      expect(await world.outcome(session)).toBe("expired-idle");
    });

    test("after the clock is set back, a new session's deadline counts from the latest time seen", async (world) => {
      await world.setTime(HOUR_MS);
      await world.head();
      await world.setTime(0);

      const session = await world.create({ policy: IDLE });

      await world.setTime(HOUR_MS + 59_999);
      expect(await world.outcome(session)).toBe("valid");
      await world.setTime(HOUR_MS + 60_000);
      expect(await world.outcome(session)).toBe("expired-idle");
    });
  });

  test("setting the clock forward expires only the sessions whose deadline it passes", async (world) => {
    const session = await world.create({ policy: IDLE });
    const other = await world.create({ policy: { idleTimeoutMs: 2 * HOUR_MS } });

    await world.setTime(HOUR_MS);

    expect(await world.outcome(session)).toBe("expired-idle");
    expect(await world.outcome(other)).toBe("valid");
  });
}

async function touched(
  world: World,
  { sessionId, tokenDigest }: SessionCredential,
): Promise<unknown> {
  const uses = [{ sessionId, tokenDigest, idleForMs: 0 }];
  return (await world.store.sessions.touch(PARTITION, uses))[0]?.outcome;
}
