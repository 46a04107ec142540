import { describe, expect } from "vitest";

import { type ContractCase, freshDigest, PARTITION, type Ticket, type World } from "../world.js";

const IDLE = { idleTimeoutMs: 60_000 };
const HOUR_MS = 3_600_000;

/** The time of a partition when its clock is set (R6, F-24). */
export function describeClock(test: ContractCase): void {
  describe("a clock that is set back", () => {
    test("revives nothing that was answered as expired, F-24", async (world) => {
      const session = await world.create({ policy: IDLE });
      await world.at(60_000);
      expect(await world.outcome(session)).toBe("expired-idle");

      await world.at(60_000 - HOUR_MS);

      expect(await world.outcome(session)).toBe("expired-idle");
      expect(await world.state(session)).toBe("expired");
      expect(await touched(world, session)).toBe("expired-idle");
      expect((await world.tryRotate(session, "periodic")).kind).toBe("refused");
    });

    test("holds no deadline up, F-24", async (world) => {
      const session = await world.create({ policy: IDLE });

      await world.at(-HOUR_MS);
      await world.elapse(60_000);

      // A thousandth less than what the process counted: its own clock may run fast.
      expect(await world.outcome(session)).toBe("valid");
      await world.elapse(100);
      expect(await world.outcome(session)).toBe("expired-idle");
    });

    test("is held against the time that a refusal told", async (world) => {
      const session = await world.create({ policy: IDLE });
      await world.at(60_000);
      const unknown = { sessionId: session.sessionId, tokenDigest: freshDigest() };
      expect(await world.outcome(unknown)).toBe("not-found");

      await world.at(0);

      expect(await world.outcome(session)).toBe("expired-idle");
    });

    test("is held against the time that a pull told", async (world) => {
      const session = await world.create({ policy: IDLE });
      await world.at(60_000);
      await world.head();

      await world.at(0);

      expect(await world.outcome(session)).toBe("expired-idle");
    });

    test("dates what is new by the time that was told", async (world) => {
      await world.at(HOUR_MS);
      await world.head();
      await world.at(0);

      const session = await world.create({ policy: IDLE });

      await world.at(HOUR_MS + 59_999);
      expect(await world.outcome(session)).toBe("valid");
      await world.at(HOUR_MS + 60_000);
      expect(await world.outcome(session)).toBe("expired-idle");
    });
  });

  test("a clock that is set forward expires early, and no more than that", async (world) => {
    const session = await world.create({ policy: IDLE });
    const other = await world.create({ policy: { idleTimeoutMs: 2 * HOUR_MS } });

    await world.at(HOUR_MS);

    expect(await world.outcome(session)).toBe("expired-idle");
    expect(await world.outcome(other)).toBe("valid");
  });
}

async function touched(world: World, { sessionId, tokenDigest }: Ticket): Promise<unknown> {
  const uses = [{ sessionId, tokenDigest, idleForMs: 0 }];
  return (await world.store.sessions.touch(PARTITION, uses))[0];
}
