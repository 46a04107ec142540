import type {
  DeviceProgress,
  RevokeDeviceCommand,
} from "#server/store/commands/revoke-sessions.ts";
import { describe, expect } from "vitest";

import {
  cause,
  type ContractCase,
  mustBe,
  request,
  START_MS,
  SUBJECT,
  type World,
} from "../world.ts";

interface Progress {
  readonly finished: boolean;
  readonly progress: DeviceProgress;
}

function device(id: string): { id: string; ipAddress: string; userAgent: string } {
  return { id, ipAddress: "", userAgent: "" };
}

/** Tests revoking a subject's sessions on one device, which runs in batches. */
export function describeRevokeDevice(test: ContractCase): void {
  async function batch(
    world: World,
    overrides: Partial<RevokeDeviceCommand> = {},
  ): Promise<Progress> {
    return mustBe(
      await world.store.sessions.revokeDevice(world.deviceCommand(overrides)),
      "progress",
    );
  }

  /** Runs batches until the revocation is finished, as the RPC handler does. */
  async function revokeAll(
    world: World,
    overrides: Partial<RevokeDeviceCommand> = {},
  ): Promise<DeviceProgress> {
    let { finished, progress } = await batch(world, overrides);
    while (!finished) {
      ({ finished, progress } = await batch(world, { ...overrides, progress }));
    }
    return progress;
  }

  async function createMany(world: World, count: number, on: string): Promise<readonly string[]> {
    const created = await Promise.all(
      Array.from({ length: count }, () =>
        world.create({ device: device(on), policy: { maxSessionsPerSubject: 0 } }),
      ),
    );
    return created.map(({ sessionId }) => sessionId);
  }

  async function statesOf(world: World, sessionIds: readonly string[]): Promise<Set<string>> {
    const records = await Promise.all(
      sessionIds.map((sessionId) => world.store.sessions.read(sessionId)),
    );
    return new Set(records.map((record) => record?.state ?? "gone"));
  }

  describe("revoking a device", () => {
    test("a device revocation revokes only that subject's sessions on that device", async (world) => {
      const lost = await world.create({ device: device("phone") });
      const unaffected = [
        await world.create({ device: device("laptop") }),
        await world.create({ device: device("") }),
        await world.create({ device: device("phone"), subject: "bob" }),
        await world.create({ device: device("phone"), tenantId: "umbrella" }),
      ];
      await world.setTime(1_000);

      const result = await batch(world, {
        deviceId: "phone",
        cause: cause("security-policy"),
        eventId: "theft",
      });

      expect(result).toMatchObject({
        finished: true,
        leaseMaxMs: expect.any(Number) as number,
        progress: { revokedCount: 1 },
      });
      expect(await world.validate(lost)).toMatchObject({
        outcome: "revoked",
        end: { reason: "security-policy", atMs: START_MS + 1_000 },
      });
      for (const session of unaffected) {
        expect(await world.state(session)).toBe("active");
      }
      expect(await world.events()).toMatchObject([
        {
          eventId: "theft.1",
          kind: "revoked",
          target: { kind: "session", sessionId: lost.sessionId },
        },
        {
          revision: result.progress.revision,
          eventId: "theft",
          kind: "changed",
          target: { kind: "subject", subject: SUBJECT, except: [] },
          cutoff: undefined,
        },
      ]);
    });

    test("a device revocation that finds no session still logs a CHANGED event for caches", async (world) => {
      const { finished, progress } = await batch(world, { request: request("device") });
      const login = await world.create();

      expect(finished).toBe(true);
      expect(await world.events()).toMatchObject([
        { revision: progress.revision, kind: "changed", target: { kind: "subject" } },
      ]);
      expect((await batch(world, { request: request("device") })).progress).toEqual(progress);
      expect(await world.outcome(login)).toBe("valid");
    });

    test("a device revocation with ifAny writes nothing if the device has no sessions", async (world) => {
      const session = await world.create({ device: device("laptop") });

      const { finished, progress } = await batch(world, { deviceId: "phone", ifAny: true });

      expect(finished).toBe(true);
      expect(progress).toMatchObject({ revokedCount: 0, revision: world.start });
      expect(await world.outcome(session)).toBe("valid");
      expect(await world.events()).toEqual([]);
    });

    test("a device revocation also revokes an expired session, so that it cannot be recovered", async (world) => {
      const session = await world.create({
        policy: { idleTimeoutMs: 1_000, recoveryWindowMs: 3_600_000 },
      });
      await world.setTime(1_000);

      await revokeAll(world);

      expect(await world.outcome(session)).toBe("revoked");
    });

    test("a device revocation that spans several batches revokes each session exactly once", async (world) => {
      const phones = await createMany(world, 130, "phone");
      const laptops = await createMany(world, 120, "laptop");

      const first = await batch(world, { deviceId: "phone" });
      const progress = await revokeAll(world, { deviceId: "phone", progress: first.progress });

      const events = (await world.events()).filter(({ kind }) => kind === "revoked");
      const targets = events.map(({ target }) => JSON.stringify(target));
      expect(first.finished).toBe(false);
      expect(progress.revokedCount).toBe(130);
      expect(await statesOf(world, phones)).toEqual(new Set(["revoked"]));
      expect(await statesOf(world, laptops)).toEqual(new Set(["active"]));
      expect(targets).toHaveLength(130);
      expect(new Set(targets).size).toBe(130);
    });

    for (const [count, on, finished] of [
      [9, "phone", true],
      [10, "phone", true],
      [11, "phone", false],
      [100, "laptop", true],
      [101, "laptop", false],
    ] as const) {
      const title = `revoking the phone ${finished ? "takes one batch" : "takes several batches"} if the subject has ${count} sessions on the ${on}`;
      test(title, async (world) => {
        await createMany(world, count, on);

        expect((await batch(world, { deviceId: "phone" })).finished).toBe(finished);
      });
    }

    test("a device revocation does not revoke sessions created after its first batch", async (world) => {
      const before = await createMany(world, 150, "phone");
      const first = await batch(world, { deviceId: "phone" });
      const sameInstant = await world.create({
        device: device("phone"),
        policy: { maxSessionsPerSubject: 0 },
      });
      await world.setTime(1_000);
      const later = await createMany(world, 3, "phone");

      await revokeAll(world, { deviceId: "phone", progress: first.progress });

      expect(await statesOf(world, before)).toEqual(new Set(["revoked"]));
      expect(await statesOf(world, [...later, sameInstant.sessionId])).toEqual(new Set(["active"]));
    });

    for (const [age, ageMs] of [
      ["in the same millisecond", 0],
      ["a second earlier", 1_000],
    ] as const) {
      const title = `a running device revocation still revokes a session created ${age} that a subject revocation exempts between batches`;
      test(title, async (world) => {
        const phones = await createMany(world, 150, "phone");
        await world.setTime(ageMs);
        const first = await batch(world, { deviceId: "phone" });
        const last = phones.toSorted().at(-1) ?? expect.fail("no session");
        await world.revokeSubject({ exceptSessionId: last });

        await revokeAll(world, { deviceId: "phone", progress: first.progress });

        expect(first.finished).toBe(false);
        expect(await statesOf(world, [last])).toEqual(new Set(["revoked"]));
      });
    }

    test("a device revocation does not revoke a later login, even if its first batch matched nothing", async (world) => {
      await createMany(world, 101, "laptop");
      const first = await batch(world, { deviceId: "phone" });
      await world.setTime(1_000);
      const later = await createMany(world, 1, "phone");

      await revokeAll(world, { deviceId: "phone", progress: first.progress });

      expect(first).toMatchObject({ finished: false, progress: { revokedCount: 0 } });
      expect(await statesOf(world, later)).toEqual(new Set(["active"]));
    });

    test("a retried device revocation continues where the previous attempt stopped", async (world) => {
      await createMany(world, 25, "phone");
      const attempt = { deviceId: "phone", request: request("device"), eventId: "theft" };
      const first = await batch(world, attempt);

      const second = await batch(world, attempt);
      const third = await batch(world, attempt);
      const again = await batch(world, attempt);

      expect([first, second, third, again].map(({ finished }) => finished)).toEqual([
        false,
        false,
        true,
        true,
      ]);
      expect(second.progress.revokedCount).toBe(20);
      expect(again.progress).toEqual(third.progress);
      expect(again.progress.revokedCount).toBe(25);
      const eventIds = (await world.events()).map(({ eventId }) => eventId);
      expect(eventIds.length).toBe(26);
      expect(new Set(eventIds).size).toBe(26);
    });

    test("a device revocation that reuses a request id with different arguments is rejected", async (world) => {
      await world.create();
      await batch(world, { request: request("device") });

      expect(
        await world.store.sessions.revokeDevice(
          world.deviceCommand({ request: request("device", "other") }),
        ),
      ).toEqual({ kind: "request-id-reused" });
    });

    test("a device revocation keeps the original reason of sessions that were already revoked", async (world) => {
      const revoked = await world.create();
      await world.revoke(revoked, { cause: cause("user-logout") });
      const revokedByCutoff = await world.create();
      await world.revokeSubject({ cause: cause("credential-change") });

      await revokeAll(world);

      expect((await world.validate(revoked)).end?.reason).toBe("user-logout");
      expect((await world.validate(revokedByCutoff)).end?.reason).toBe("credential-change");
      expect(await world.events()).toMatchObject([
        { target: { kind: "session" } },
        { target: { kind: "subject" } },
        { kind: "changed" },
      ]);
    });
  });
}
