import { describe, expect } from "vitest";

import { type ContractCase, PARTITION, type Ticket, type World } from "../world.js";

/** More than one step looks at. */
const MANY = 330;

const UNLIMITED = { maxSessionsPerSubject: 0 };

/** Contract cases for settling: what a cutoff ended stops counting long before its deadline. */
export function describeSettle(test: ContractCase): void {
  describe("settling", () => {
    test("has nothing to do without a cutoff", async (world) => {
      await world.create();

      expect(await settle(world)).toEqual([{ settled: 0, nextInMs: undefined }]);
    });

    test("looks once, however many cutoffs came before it began", async (world) => {
      await world.create();
      await world.revokeTenant();
      await world.revokeTenant({ clientId: "mobile" });

      expect(await settle(world)).toEqual([{ settled: 1, nextInMs: undefined }]);
    });

    test("takes what a cutoff ended off the count, in steps, and says so as before", async (world) => {
      const sessions = await createMany(world);
      await world.revokeTenant();
      const before = await world.validate(first(sessions));
      expect(await liveCount(world)).toBe(MANY);

      const steps = await settle(world);

      expect(steps.length).toBeGreaterThan(2);
      expect(Math.max(...steps.map(({ settled }) => settled))).toBeLessThan(MANY / 2);
      expect(await liveCount(world)).toBe(0);
      expect(await world.validate(first(sessions))).toEqual(before);
    });

    test("leaves alone what lives, and what was created since", async (world) => {
      const [other] = await createMany(world, { clientId: "mobile" });
      await world.create({ policy: UNLIMITED });
      await world.revokeTenant({ clientId: "web" });
      const since = await world.create({ policy: UNLIMITED });

      await settle(world);

      expect(await liveCount(world)).toBe(MANY + 1);
      expect(await world.outcome(since)).toBe("valid");
      expect(await world.outcome(other ?? expect.fail("no session"))).toBe("valid");
    });

    test("judges each session again: one that was spared since lives", async (world) => {
      const sessions = await createMany(world);
      await world.revokeTenant({ clientId: "mobile" });
      await world.store.sessions.settle(PARTITION, 0);
      await world.revokeSubject({ exceptSessionId: first(sessions).sessionId });

      await settle(world);

      expect(await liveCount(world)).toBe(1);
      expect(await world.outcome(first(sessions))).toBe("valid");
    });

    test("looks again at all where another cutoff came meanwhile", async (world) => {
      await createMany(world, { clientId: "web" });
      await createMany(world, { clientId: "mobile" });
      await world.revokeTenant({ clientId: "web" });
      for (let step = 0; step < 5; step += 1) await world.store.sessions.settle(PARTITION, 0);
      await world.revokeTenant({ clientId: "mobile" });

      await settle(world);

      expect(await liveCount(world)).toBe(0);
    });

    test("begins anew where the history has changed", async (world) => {
      await createMany(world);
      await world.revokeTenant();
      await world.store.sessions.settle(PARTITION, 0);
      await world.openGeneration();

      await settle(world);

      expect(await liveCount(world)).toBe(0);
    });

    test("of a subject with few sessions is over with the revocation", async (world) => {
      const session = await world.create();
      await world.revokeSubject();

      expect(await liveCount(world)).toBe(0);
      expect(await settle(world)).toEqual([{ settled: 0, nextInMs: undefined }]);
      expect(await world.validate(session)).toMatchObject({
        outcome: "revoked",
        end: { reason: "admin" },
      });
    });

    for (const number of [25, 26, 27]) {
      test(`leaves the one that was spared of ${number}, and no other`, async (world) => {
        const spared = await world.create({ policy: UNLIMITED });
        await world.elapse(1);
        await createMany(world, {}, number - 1);
        await world.revokeSubject({ exceptSessionId: spared.sessionId });

        await settle(world);

        expect(await liveCount(world)).toBe(1);
        expect(await world.outcome(spared)).toBe("valid");
      });
    }

    test("of a subject with many sessions goes on after it", async (world) => {
      await createMany(world);
      await world.revokeSubject();
      expect(await liveCount(world)).toBeGreaterThan(0);

      await settle(world);

      expect(await liveCount(world)).toBe(0);
    });
  });
}

/** Settles until nothing is left; the steps that it took. */
async function settle(world: World) {
  const steps = [];
  do {
    steps.push(await world.store.sessions.settle(PARTITION, 0));
  } while (steps.at(-1)?.nextInMs !== undefined);
  return steps;
}

async function createMany(
  world: World,
  overrides: Parameters<World["create"]>[0] = {},
  number = MANY,
): Promise<readonly Ticket[]> {
  return await Promise.all(
    Array.from({ length: number }, () => world.create({ ...overrides, policy: UNLIMITED })),
  );
}

async function liveCount(world: World): Promise<number | undefined> {
  const sizes = await world.store.measure();
  return sizes.find(({ partition }) => partition === PARTITION)?.liveSessions;
}

function first(sessions: readonly Ticket[]): Ticket {
  return sessions[0] ?? expect.fail("no session");
}
