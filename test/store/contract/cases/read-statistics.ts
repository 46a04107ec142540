import {
  AGE_BOUNDS_SECONDS,
  DAY_MS,
  HOUR_MS,
  LIFETIME_BUCKETS,
  type PartitionStatistics,
  STATISTICS_TENANTS_MAX,
} from "#server/store/statistics.ts";
import { describe, expect } from "vitest";

import { cause, type ContractCase, PARTITION, request, START_MS, type World } from "../world.ts";

const LONG_LIVED = { idleTimeoutMs: 0, absoluteTimeoutMs: 30 * DAY_MS };

async function read(world: World, tenantId = "acme"): Promise<PartitionStatistics> {
  const query = { partition: PARTITION, firstDay: START_MS / DAY_MS, days: 2 };
  return await world.store.readStatistics({ ...query, tenantId });
}

async function firstDay(world: World, tenantId?: string): Promise<object> {
  return Object.fromEntries((await read(world, tenantId)).days[0]?.counts ?? []);
}

export function describeStatistics(test: ContractCase): void {
  describe("daily statistics", () => {
    test("statistics count each creation, rejection and revocation once, per tenant and in total", async (world) => {
      const policy = { ...LONG_LIVED, maxSessionsPerSubject: 1, limitAction: "deny" } as const;
      const session = await world.create({ policy, request: request("login") });
      await world.create({ policy, request: request("login") });
      await world.tryCreate({ policy });
      await world.create({ tenantId: "globex", subject: "" });
      await world.setTime(HOUR_MS);
      await world.revoke(session, { cause: cause("user-logout") });
      await world.revoke(session);

      expect(await firstDay(world)).toEqual({
        ...{ created: 1, rejected: 1, "ended:user-logout": 1, lasted: 3_600, "lasted:4": 1 },
        ...{ "from:0": 0, "peak:0": 1, "from:1": 1, "peak:1": 1 },
      });
      expect(await firstDay(world, "")).toMatchObject({ created: 2, "peak:0": 2 });
    });

    test("statistics count each subject once per day and once per period, excluding anonymous sessions", async (world) => {
      for (const subject of ["alice", "alice", "bob", ""]) await world.create({ subject });
      await world.setTime(DAY_MS);
      for (const subject of ["alice", "carol"]) await world.create({ subject });

      expect(await read(world)).toMatchObject({
        subjects: 3,
        days: [{ subjects: 2 }, { subjects: 2 }],
      });
    });

    test("a session lifetime equal to a bucket's bound falls in that bucket, and 1 s more in the next", async (world) => {
      const seconds = AGE_BOUNDS_SECONDS.flatMap((bound) => [bound, bound + 1]);
      const sessions = await Promise.all(
        seconds.map(() => world.create({ subject: "", policy: LONG_LIVED })),
      );

      for (const [index, session] of sessions.entries()) {
        await world.setTime(1_000 * (seconds[index] ?? 0));
        await world.revoke(session);
      }

      const lasted = (await world.store.measure())[PARTITION]?.lifetimes;
      expect(LIFETIME_BUCKETS.map((name) => lasted?.get(name))).toEqual([
        1, 2, 2, 2, 2, 2, 2, 2, 2, 1,
      ]);
    });

    test("statistics show no active sessions immediately after the tenant is revoked", async (world) => {
      await world.create();

      await world.revokeTenant();

      expect(await read(world)).toMatchObject({ active: 0 });
    });

    test("a tenant beyond the limit on tracked tenants is flagged as incomplete but counted in the total", async (world) => {
      for (let tenant = 0; tenant < STATISTICS_TENANTS_MAX; tenant += 1) {
        await world.create({ tenantId: `made-up-${tenant}`, subject: "" });
      }
      expect((await read(world)).days[0]?.hasTooManyTenants).toBe(false);

      await world.create();

      expect((await read(world)).days[0]).toEqual({
        counts: new Map(),
        subjects: 0,
        hasTooManyTenants: true,
      });
      expect(await firstDay(world, "")).toMatchObject({ created: STATISTICS_TENANTS_MAX + 1 });
    });

    test("a session's activity count increases at most once per touch interval", async (world) => {
      const session = await world.create();

      for (const atMs of [1, 60_000, 60_001, 120_000]) {
        await world.setTime(atMs);
        await world.touch(session);
      }

      expect(await world.store.sessions.read(session.sessionId)).toMatchObject({ recordedUses: 2 });
    });

    test("measure() reports the reaper's lag, the records it deleted and the sessions' idle times", async (world) => {
      await world.create({ policy: LONG_LIVED });
      await world.revoke(await world.create({ policy: { retentionMs: 10_000 } }));
      await world.setTime(15_000);

      const before = (await world.store.measure())[PARTITION];
      await world.reapAt(15_000);
      const after = (await world.store.measure())[PARTITION];

      expect(before).toMatchObject({
        reaperLagMs: 5_000,
        reapedSessions: 0,
        idleSamplesMs: [15_000],
      });
      expect(after).toMatchObject({ reaperLagMs: 0, reapedSessions: 1, peakSessions: 2 });
    });
  });
}
