import { describe, expect } from "vitest";

import {
  type ContractCase,
  mustBe,
  PARTITION,
  reapAll,
  request,
  START_MS,
  type World,
} from "../world.ts";

// A cap of 33 allows 3 sessions in each of the 16 partitions: 33 / 16, rounded up.
const CAP = 33;
const SHARE = 3;

/** Tests which sessions count towards a tenant's cap, and when they stop counting. */
export function describeTenantCap(test: ContractCase): void {
  let subjects = 0;

  /** Uses a new subject each time, so that the per-subject limit never applies. */
  async function tryCreate(world: World, overrides: Parameters<World["tryCreate"]>[0] = {}) {
    subjects += 1;
    return await world.tryCreate({
      subject: `subject-${subjects}`,
      tenantSessionsMax: CAP,
      ...overrides,
    });
  }

  async function create(world: World, overrides: Parameters<World["tryCreate"]>[0] = {}) {
    return mustBe(await tryCreate(world, overrides), "created");
  }

  async function fill(world: World, overrides: Parameters<World["tryCreate"]>[0] = {}) {
    const sessions = [];
    for (let count = 0; count < SHARE; count += 1) {
      sessions.push(await create(world, overrides));
    }
    return sessions;
  }

  async function createOthers(world: World): Promise<void> {
    await Promise.all(
      Array.from({ length: 400 }, (_, index) =>
        world.create({ tenantId: "globex", subject: `user-${index}` }),
      ),
    );
  }

  describe("a tenant's cap on active sessions", () => {
    test("each partition admits one sixteenth of the tenant cap, rounded up", async (world) => {
      await fill(world);

      expect(await tryCreate(world)).toEqual({ kind: "tenant-full" });
    });

    test("a tenant at its cap does not block other tenants", async (world) => {
      await fill(world);

      expect((await tryCreate(world, { tenantId: "globex" })).kind).toBe("created");
    });

    test("anonymous sessions count towards the tenant cap", async (world) => {
      await fill(world, { subject: "" });

      expect((await tryCreate(world)).kind).toBe("tenant-full");
    });

    test("sessions created before a tenant cap was set count towards it", async (world) => {
      await fill(world, { tenantSessionsMax: undefined });

      expect((await tryCreate(world)).kind).toBe("tenant-full");
      expect((await tryCreate(world, { tenantSessionsMax: undefined })).kind).toBe("created");
    });

    test("a creation rejected by the tenant cap writes and evicts nothing", async (world) => {
      const full = await fill(world);
      const refused = world.createCommand({ subject: "alice", tenantSessionsMax: CAP });

      await world.store.sessions.create(refused);

      expect(await world.events()).toEqual([]);
      expect(await world.state(refused)).toBe("gone");
      for (const session of full) {
        expect(await world.outcome(session)).toBe("valid");
      }
    });

    test("retrying a successful creation still succeeds when the tenant is at its cap", async (world) => {
      const first = await create(world, { subject: "alice", request: request("a") });
      await create(world);
      await create(world);

      const repeat = await tryCreate(world, { subject: "alice", request: request("a") });

      expect(repeat).toMatchObject({ kind: "created", sessionId: first.sessionId, repeated: true });
    });

    test("revoking the same session twice frees only one slot under the tenant cap", async (world) => {
      const [first] = await fill(world);
      if (first === undefined) throw new Error("nothing was created");
      await world.revoke(first);
      await world.revoke(first);

      expect((await tryCreate(world)).kind).toBe("created");
      expect((await tryCreate(world)).kind).toBe("tenant-full");
    });

    test("a login at the tenant cap succeeds if it evicts one of the subject's sessions", async (world) => {
      const policy = { maxSessionsPerSubject: SHARE };
      await fill(world, { subject: "alice", policy });

      const created = await create(world, { subject: "alice", policy });

      expect(created.evicted).toHaveLength(1);
      expect((await tryCreate(world)).kind).toBe("tenant-full");
    });

    test("the subject's session limit is reported before the tenant cap", async (world) => {
      const policy = { maxSessionsPerSubject: SHARE, limitAction: "deny" } as const;
      await fill(world, { subject: "alice", policy });

      expect((await tryCreate(world, { subject: "alice", policy })).kind).toBe("limit-reached");
    });

    test("an expired session counts towards the tenant cap until it is reaped, and is subtracted once", async (world) => {
      const policy = { idleTimeoutMs: 60_000, retentionMs: 600_000 };
      const [, second, third] = await fill(world, { policy });
      await world.setTime(50_000);
      if (second === undefined || third === undefined) throw new Error("nothing was created");
      await world.touch(second);
      await world.touch(third);

      await world.setTime(60_000);
      expect((await tryCreate(world, { policy })).kind).toBe("tenant-full");
      await reapAll(world);
      expect((await tryCreate(world, { policy })).kind).toBe("created");
      expect((await tryCreate(world, { policy })).kind).toBe("tenant-full");

      // Delete every record, including the first one, whose expiry was recorded long ago.
      await world.setTime(900_000);
      await reapAll(world);
      await world.setTime(1_800_000);
      await reapAll(world);
      await fill(world, { policy });
      expect((await tryCreate(world, { policy })).kind).toBe("tenant-full");
    });

    test("a login frees the tenant cap slots of the same subject's expired sessions", async (world) => {
      await fill(world, { policy: { idleTimeoutMs: 60_000 }, subject: "alice" });

      await world.setTime(60_000);

      expect((await tryCreate(world, { subject: "alice" })).kind).toBe("created");
      await create(world);
      await create(world);
      expect((await tryCreate(world)).kind).toBe("tenant-full");
    });

    for (const [scope, revoke] of [
      ["a tenant", async (world: World) => await world.revokeTenant()],
      ["a client id", async (world: World) => await world.revokeTenant({ clientId: "web" })],
      ["all sessions", async (world: World) => await world.revokeScope({ kind: "all" })],
      [
        "sessions older than a given time",
        async (world: World) => {
          await world.setTime(1);
          await world.revokeTenant({ createdBeforeMs: START_MS + 1 });
        },
      ],
    ] as const) {
      test(`revoking ${scope} frees the tenant cap slots immediately, and the later sweep frees no more`, async (world) => {
        await fill(world);
        await revoke(world);

        await fill(world);

        expect((await tryCreate(world)).kind).toBe("tenant-full");
        while ((await world.store.sessions.sweep(PARTITION, 0)).nextInMs !== undefined);
        expect((await tryCreate(world)).kind).toBe("tenant-full");
      });
    }

    test("revoking a tenant frees its cap immediately, even among many sessions of another tenant", async (world) => {
      await fill(world);
      await createOthers(world);
      await world.revokeTenant();

      const [first] = await fill(world);

      expect((await tryCreate(world)).kind).toBe("tenant-full");
      await world.revoke(first ?? expect.fail("nothing was created"));
      await create(world);
      expect((await tryCreate(world)).kind).toBe("tenant-full");
      while ((await world.store.sessions.sweep(PARTITION, 0)).nextInMs !== undefined);
      expect((await tryCreate(world)).kind).toBe("tenant-full");
    });

    test("a creation at the tenant cap sweeps only some revoked sessions and leaves the rest for later", async (world) => {
      await fill(world);
      await createOthers(world);
      await world.revokeTenant({ tenantId: "globex" });

      expect((await tryCreate(world)).kind).toBe("tenant-full");

      const sizes = await world.store.measure();
      const { liveSessions } = sizes[PARTITION] ?? { liveSessions: 0 };
      expect(liveSessions).toBeGreaterThan(200);
      expect(liveSessions).toBeLessThan(SHARE + 400);
    });

    test("revoking a subject immediately frees the tenant cap slots of all but the exempt session", async (world) => {
      await fill(world, { subject: "alice" });
      const exempted = await tryCreate(world, { subject: "alice", tenantSessionsMax: undefined });
      await world.revokeSubject({ exceptSessionId: mustBe(exempted, "created").sessionId });

      await create(world);
      await create(world);

      expect((await tryCreate(world)).kind).toBe("tenant-full");
    });

    test("a recoverable session counts towards the tenant cap until its recovery window closes", async (world) => {
      const policy = { idleTimeoutMs: 60_000, recoveryWindowMs: 600_000 };
      await fill(world, { policy });

      await world.setTime(659_999);
      await reapAll(world);
      expect((await tryCreate(world)).kind).toBe("tenant-full");
      await world.setTime(660_000);
      await reapAll(world);

      await fill(world);
      expect((await tryCreate(world)).kind).toBe("tenant-full");
    });

    test("a token rotation does not use another slot under the tenant cap", async (world) => {
      const first = await create(world);
      await world.rotate(first, "login");
      await create(world);

      expect((await tryCreate(world)).kind).toBe("created");
    });

    test("a session that expires and is then revoked frees only one slot under the tenant cap", async (world) => {
      const first = await create(world, { policy: { idleTimeoutMs: 60_000 } });
      await create(world);
      await create(world);
      await world.setTime(60_000);
      await reapAll(world);

      await world.revoke(first);

      expect((await tryCreate(world)).kind).toBe("created");
      expect((await tryCreate(world)).kind).toBe("tenant-full");
    });
  });
}
