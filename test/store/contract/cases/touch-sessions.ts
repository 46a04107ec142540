import type { ValidationOutcome } from "#server/session/outcome.ts";
import { describe, expect } from "vitest";

import {
  type ContractCase,
  freshDigest,
  PARTITION,
  type SessionCredential,
  START_MS,
  type World,
} from "../world.ts";

/**
 * Tests touches, which report the activity of sessions that clients validated from their caches.
 */
export function describeTouch(test: ContractCase): void {
  async function report(
    world: World,
    credential: SessionCredential,
    idleForMs = 0,
  ): Promise<ValidationOutcome | undefined> {
    const { sessionId, tokenDigest } = credential;
    const uses = [{ sessionId, tokenDigest, idleForMs }];
    return (await world.store.sessions.touch(PARTITION, uses))[0]?.outcome;
  }

  async function lastSeenMs(world: World, credential: SessionCredential): Promise<number> {
    const record = await world.store.sessions.read(credential.sessionId);
    return (record?.lastSeenAtMs ?? Number.NaN) - START_MS;
  }

  describe("reporting session activity (touch)", () => {
    test("a touch extends the idle deadline from the time of the activity, not of the report, S-17", async (world) => {
      const session = await world.create({ policy: { idleTimeoutMs: 60_000 } });
      await world.setTime(50_000);

      expect(await report(world, session, 5_000)).toBe("valid");

      expect(await lastSeenMs(world, session)).toBe(45_000);
      await world.setTime(104_999);
      expect(await world.outcome(session)).toBe("valid");
      await world.setTime(105_000);
      expect(await world.outcome(session)).toBe("expired-idle");
    });

    test("a touch for older activity never moves the idle deadline back", async (world) => {
      const session = await world.create({ policy: { idleTimeoutMs: 60_000 } });
      await world.setTime(50_000);
      await world.touch(session);

      expect(await report(world, session, 20_000)).toBe("valid");

      expect(await lastSeenMs(world, session)).toBe(50_000);
    });

    test("of two touches for one session in a batch, the more recent activity wins", async (world) => {
      const session = await world.create({ policy: { idleTimeoutMs: 60_000 } });
      await world.setTime(50_000);

      await world.store.sessions.touch(PARTITION, [
        { ...session, idleForMs: 0 },
        { ...session, idleForMs: 30_000 },
      ]);

      expect(await lastSeenMs(world, session)).toBe(50_000);
    });

    test("a touch dated before the session's creation changes nothing", async (world) => {
      const session = await world.create();
      await world.setTime(1_000);

      expect(await report(world, session, 3_600_000)).toBe("valid");

      expect(await lastSeenMs(world, session)).toBe(0);
    });

    test("a touch does not revive a session that has since expired or been revoked", async (world) => {
      const idle = await world.create({ policy: { idleTimeoutMs: 60_000 } });
      const revoked = await world.create({ policy: { idleTimeoutMs: 600_000 } });
      await world.revoke(revoked);
      await world.setTime(60_000);

      expect(await report(world, idle, 30_000)).toBe("expired-idle");
      expect(await report(world, revoked, 30_000)).toBe("revoked");

      expect(await world.outcome(idle)).toBe("expired-idle");
      expect(await world.outcome(revoked)).toBe("revoked");
    });

    test("a touch accepts the current and the grace-period token, but not a retired or unknown one", async (world) => {
      const first = await world.create();
      const second = await world.rotate(first, "periodic");
      const third = await world.rotate(second, "periodic");
      await world.setTime(20_000);

      const outcomes = await world.report(
        [first, second, third, { ...third, tokenDigest: freshDigest() }, world.createCommand()].map(
          ({ sessionId, tokenDigest }) => ({ sessionId, tokenDigest, idleForMs: 0 }),
        ),
      );

      expect(outcomes).toEqual(["rotated", "valid", "valid", "not-found", "not-found"]);
    });

    test("a touch with a retired or unknown token records no activity", async (world) => {
      const session = await world.create();
      await world.rotate(session, "login");
      await world.setTime(120_000);

      await report(world, session);
      await report(world, { ...session, tokenDigest: freshDigest() });

      expect(await lastSeenMs(world, session)).toBe(0);
    });

    test("an empty batch of touches returns an empty result", async (world) => {
      expect(await world.store.sessions.touch(PARTITION, [])).toEqual([]);
    });
  });

  describeDueTime(test);
}

/** Returns `touchDueInMs` as a peek and an update report it. Neither changes the session. */
async function dueIn(world: World, session: SessionCredential): Promise<number> {
  const { touchDueInMs } = await world.validate(session);
  const { tokenDigest } = session;
  const update = await world.update(session, { tokenDigest, data: undefined });
  expect(update).toMatchObject({ currentToken: { touchDueInMs } });
  return touchDueInMs;
}

function describeDueTime(test: ContractCase): void {
  describe("the time until the next touch is due, P-82", () => {
    for (const [idleTimeoutMs, intervalMs] of [
      [0, 60_000],
      [600_000, 60_000],
      [40_000, 10_000],
      [40_003, 10_000],
    ] as const) {
      test(`counts down from ${intervalMs} ms with an idle timeout of ${idleTimeoutMs} ms`, async (world) => {
        const session = await world.create({ policy: { idleTimeoutMs, touchIntervalMs: 60_000 } });
        await world.setTime(1_000);
        expect(await dueIn(world, session)).toBe(intervalMs - 1_000);
        expect((await world.touch(session)).touchDueInMs).toBe(intervalMs - 1_000);

        await world.setTime(intervalMs + 5);
        expect(await dueIn(world, session)).toBe(0);
        expect((await world.touch(session)).touchDueInMs).toBe(intervalMs);
      });
    }

    test("counts from the stored activity, whether or not a reported touch was written", async (world) => {
      const session = await world.create({ policy: { touchIntervalMs: 60_000 } });
      await world.setTime(70_000);

      const results = await world.store.sessions.touch(PARTITION, [
        { ...session, idleForMs: 20_000 },
        { ...session, idleForMs: 4_000 },
        { ...session, idleForMs: 0 },
        { ...session, tokenDigest: freshDigest(), idleForMs: 0 },
      ]);

      expect(results.map(({ touchDueInMs }) => touchDueInMs)).toEqual([0, 56_000, 56_000, 0]);
    });

    test("reflects the idle timeout that the same update sets", async (world) => {
      const session = await world.create({ policy: { touchIntervalMs: 60_000 } });
      await world.setTime(1_000);

      const { tokenDigest } = session;
      const update = await world.update(session, { tokenDigest, idleTimeoutMs: 20_000 });

      expect(update).toMatchObject({ currentToken: { touchDueInMs: 5_000 } });
    });

    test("is zero for an anonymous session whose first touch may be missing", async (world) => {
      const session = await world.create({ subject: "", policy: { touchIntervalMs: 60_000 } });
      expect(await dueIn(world, session)).toBe(0);

      expect(await world.store.sessions.touch(PARTITION, [{ ...session, idleForMs: 0 }])).toEqual([
        { outcome: "valid", touchDueInMs: 60_000 },
      ]);
      expect((await world.touch(session)).touchDueInMs).toBe(60_000);

      await world.setTime(60_000);
      await world.touch(session);
      expect(await dueIn(world, session)).toBe(60_000);
    });
  });
}
