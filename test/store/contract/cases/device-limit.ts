import { describe, expect } from "vitest";

import { type ContractCase, mustBe, request, SUBJECT, TENANT, type World } from "../world.ts";

/** More sessions on one device than a single store step reads or revokes. */
const MANY = 130;

/** A policy that allows one session per device. */
const ONE_EACH = { maxSessionsPerSubject: 5, maxSessionsPerDevice: 1 } as const;

/** Tests the limit on a subject's sessions per device. */
export function describeDeviceLimit(test: ContractCase): void {
  describe("at the per-device session limit", () => {
    test("a new session evicts the older session on the same device and none on other devices", async (world) => {
      const laptop = await createOn(world, "laptop");
      const phone = await createOn(world, "phone");

      const again = await createOn(world, "laptop");

      expect(again.evicted).toEqual([laptop.sessionId]);
      expect(await liveOf(world)).toEqual(new Set([phone.sessionId, again.sessionId]));
      expect(await world.validate(laptop)).toMatchObject({
        outcome: "revoked",
        end: { reason: "limit-exceeded", initiatingEntity: "policy" },
      });
    });

    test("at the device limit, DENY rejects the creation and reports the device's active sessions", async (world) => {
      const policy = { deviceLimitAction: "deny" } as const;
      const laptop = await createOn(world, "laptop", { policy });

      expect(await tryOn(world, "laptop", { policy })).toEqual({
        kind: "device-full",
        liveSessions: 1,
      });
      expect((await tryOn(world, "phone", { policy })).kind).toBe("created");
      expect(await world.outcome(laptop)).toBe("valid");
      await world.revoke(laptop);
      expect((await tryOn(world, "laptop", { policy })).kind).toBe("created");
    });

    test("an eviction for the device limit also frees a slot under the subject's DENY limit", async (world) => {
      const policy = { maxSessionsPerSubject: 2, limitAction: "deny" } as const;
      await createOn(world, "laptop", { policy });
      await createOn(world, "phone", { policy });

      expect((await tryOn(world, "tablet", { policy })).kind).toBe("limit-reached");
      expect((await tryOn(world, "phone", { policy })).kind).toBe("created");
      expect((await liveOf(world)).size).toBe(2);
    });

    test("the device limit ignores other subjects' sessions and sessions without a device id", async (world) => {
      await createOn(world, "laptop", { subject: "bob" });
      const nameless = await createOn(world, "");

      expect((await createOn(world, "")).evicted).toEqual([]);
      expect((await createOn(world, "laptop")).evicted).toEqual([]);
      expect(await world.outcome(nameless)).toBe("valid");
    });

    test("an expired session does not count towards the device limit", async (world) => {
      const policy = { deviceLimitAction: "deny", idleTimeoutMs: 1_000 } as const;
      await createOn(world, "laptop", { policy });
      await world.setTime(1_000);

      expect(await createOn(world, "laptop", { policy })).toMatchObject({
        evicted: [],
        surplus: 0,
      });
    });

    test("a retried creation at the device limit returns the same session and evicts nothing more", async (world) => {
      const login = { request: request("login") };
      await createOn(world, "laptop");
      const first = await createOn(world, "laptop", login);

      const again = await createOn(world, "laptop", login);

      expect(again).toMatchObject({ sessionId: first.sessionId, evicted: first.evicted });
      expect(again.repeated).toBe(true);
      expect(await world.events()).toHaveLength(1);
    });

    test("64 concurrent logins on one device leave one session and log 63 eviction events", async (world) => {
      await Promise.all(Array.from({ length: 64 }, () => createOn(world, "laptop")));

      expect((await liveOf(world)).size).toBe(1);
      expect(await world.events()).toHaveLength(63);
    });
  });

  describe("a device with far more sessions than its limit", () => {
    for (const [deviceLimitAction, max, left] of [
      ["evict-oldest", 2, 2],
      ["evict-least-recently-used", 2, 2],
      ["evict-all", 2, 1],
    ] as const) {
      test(`${deviceLimitAction} reduces a device that is far over its limit to ${left} of its sessions`, async (world) => {
        const phone = await createMany(world);

        const created = await createOn(world, "laptop", {
          policy: {
            ...{ maxSessionsPerSubject: MANY + 50, maxSessionsPerDevice: max, deviceLimitAction },
          },
        });

        expect(created.surplus + created.evicted.length).toBe(MANY + 1 - left);
        const live = await liveOf(world);
        expect(live.size).toBe(left + 1);
        expect(live).toContain(phone.sessionId);
        expect(live).toContain(created.sessionId);
        const ids = (await world.events()).map(({ eventId }) => eventId);
        expect(new Set(ids).size).toBe(MANY + 1 - left);
      });
    }

    test("DENY revokes nothing on a device that is far over its limit", async (world) => {
      await createMany(world);
      const policy = { maxSessionsPerSubject: MANY + 50, deviceLimitAction: "deny" } as const;

      expect(await tryOn(world, "laptop", { policy })).toEqual({
        kind: "device-full",
        liveSessions: MANY,
      });
      expect(await world.events()).toEqual([]);
    });

    test("a creation enforces both limits when the subject and the device are far over them", async (world) => {
      const phone = await createMany(world);

      const created = await createOn(world, "laptop");

      expect(await liveOf(world)).toEqual(new Set([phone.sessionId, created.sessionId]));
    });
  });
}

/** Creates many sessions on the laptop, and the newest on the phone. */
async function createMany(world: World) {
  const unlimited = { maxSessionsPerSubject: 0, maxSessionsPerDevice: 0 };
  await Promise.all(
    Array.from({ length: MANY }, () => createOn(world, "laptop", { policy: unlimited })),
  );
  await world.setTime(1_000);
  const phone = await createOn(world, "phone", { policy: unlimited });
  await world.setTime(2_000);
  return phone;
}

async function tryOn(
  world: World,
  deviceId: string,
  creation: Parameters<World["tryCreate"]>[0] = {},
) {
  const device = { id: deviceId, ipAddress: "192.0.2.7", userAgent: "Firefox" };
  return await world.tryCreate({
    ...creation,
    device,
    policy: { ...ONE_EACH, ...creation.policy },
  });
}

async function createOn(...creation: Parameters<typeof tryOn>) {
  return mustBe(await tryOn(...creation), "created");
}

async function liveOf(world: World): Promise<ReadonlySet<string>> {
  const query = { tenantId: TENANT, subject: SUBJECT, limit: 500, after: undefined };
  const { records } = await world.store.sessions.list(query);
  return new Set(records.map(({ sessionId }) => sessionId));
}
