import { describe, expect } from "vitest";

import {
  type ContractCase,
  liveCount,
  PARTITION,
  type SessionCredential,
  type World,
} from "../world.ts";

/** More sessions than one sweep step scans. */
const MANY = 330;

const UNLIMITED = { maxSessionsPerSubject: 0 };

/**
 * Tests the sweep (`sweep`) that marks the sessions covered by a cutoff as revoked, so that they
 * stop counting as active long before their deadlines.
 */
export function describeSweep(test: ContractCase): void {
  describe("sweeping sessions after a group revocation", () => {
    test("the sweep does nothing if there was no group revocation", async (world) => {
      await world.create();

      expect(await sweep(world)).toEqual([{ swept: 0, nextInMs: undefined }]);
    });

    test("one sweep handles all group revocations made before it started", async (world) => {
      await world.create();
      await world.revokeTenant();
      await world.revokeTenant({ clientId: "mobile" });

      expect(await sweep(world)).toEqual([{ swept: 1, nextInMs: undefined }]);
    });

    test("the sweep removes revoked sessions from the active count in steps, without changing how they validate", async (world) => {
      const sessions = await createMany(world);
      await world.revokeTenant();
      const before = await world.validate(first(sessions));
      expect(await liveCount(world)).toBe(MANY);

      const steps = await sweep(world);

      expect(steps.length).toBeGreaterThan(2);
      expect(Math.max(...steps.map(({ swept }) => swept))).toBeLessThan(MANY / 2);
      expect(await liveCount(world)).toBe(0);
      expect(await world.validate(first(sessions))).toEqual(before);
    });

    test("the sweep skips other clients' sessions and sessions created after the revocation", async (world) => {
      const [other] = await createMany(world, { clientId: "mobile" });
      await world.create({ policy: UNLIMITED });
      await world.revokeTenant({ clientId: "web" });
      const since = await world.create({ policy: UNLIMITED });

      await sweep(world);

      expect(await liveCount(world)).toBe(MANY + 1);
      expect(await world.outcome(since)).toBe("valid");
      expect(await world.outcome(other ?? expect.fail("no session"))).toBe("valid");
    });

    test("a sweep in progress keeps a session that a later subject revocation exempts", async (world) => {
      const sessions = await createMany(world);
      await world.revokeTenant({ clientId: "mobile" });
      await world.store.sessions.sweep(PARTITION, 0);
      await world.revokeSubject({ exceptSessionId: first(sessions).sessionId });

      await sweep(world);

      expect(await liveCount(world)).toBe(1);
      expect(await world.outcome(first(sessions))).toBe("valid");
    });

    test("the sweep rescans all sessions if another group revocation arrives while it runs", async (world) => {
      await createMany(world, { clientId: "web" });
      await createMany(world, { clientId: "mobile" });
      await world.revokeTenant({ clientId: "web" });
      for (let step = 0; step < 5; step += 1) await world.store.sessions.sweep(PARTITION, 0);
      await world.revokeTenant({ clientId: "mobile" });

      await sweep(world);

      expect(await liveCount(world)).toBe(0);
    });

    test("the sweep still reaches every revoked session if a new log generation starts midway", async (world) => {
      await createMany(world);
      await world.revokeTenant();
      await world.store.sessions.sweep(PARTITION, 0);
      await world.openGeneration();

      await sweep(world);

      expect(await liveCount(world)).toBe(0);
    });

    test("revoking a subject with few sessions updates the active count at once and needs no sweep", async (world) => {
      const session = await world.create();
      await world.revokeSubject();

      expect(await liveCount(world)).toBe(0);
      expect(await sweep(world)).toEqual([{ swept: 0, nextInMs: undefined }]);
      expect(await world.validate(session)).toMatchObject({
        outcome: "revoked",
        end: { reason: "admin" },
      });
    });

    for (const number of [25, 26, 27]) {
      test(`after revoking all but one of a subject's ${number} sessions, the sweep leaves only that one active`, async (world) => {
        const exempted = await world.create({ policy: UNLIMITED });
        await world.elapse(1);
        await createMany(world, {}, number - 1);
        await world.revokeSubject({ exceptSessionId: exempted.sessionId });

        await sweep(world);

        expect(await liveCount(world)).toBe(1);
        expect(await world.outcome(exempted)).toBe("valid");
      });
    }

    test("revoking a subject with many sessions lowers the active count fully only after the sweep", async (world) => {
      await createMany(world);
      await world.revokeSubject();
      expect(await liveCount(world)).toBeGreaterThan(0);

      await sweep(world);

      expect(await liveCount(world)).toBe(0);
    });
  });
}

/** Sweeps until nothing is left, and returns the result of each step. */
async function sweep(world: World) {
  const steps = [];
  do {
    steps.push(await world.store.sessions.sweep(PARTITION, 0));
  } while (steps.at(-1)?.nextInMs !== undefined);
  return steps;
}

async function createMany(
  world: World,
  overrides: Parameters<World["create"]>[0] = {},
  number = MANY,
): Promise<readonly SessionCredential[]> {
  return await Promise.all(
    Array.from({ length: number }, () => world.create({ ...overrides, policy: UNLIMITED })),
  );
}

function first(sessions: readonly SessionCredential[]): SessionCredential {
  return sessions[0] ?? expect.fail("no session");
}
