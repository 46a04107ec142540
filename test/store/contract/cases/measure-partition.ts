import type { PartitionSize } from "#server/store/store-metrics.ts";
import { describe, expect } from "vitest";

import { AUDIT } from "../audit-helpers.ts";
import { type ContractCase, PARTITION, type World } from "../world.ts";

export function describeMeasure(test: ContractCase): void {
  async function measurePartition(world: World): Promise<PartitionSize> {
    const sizes = await world.store.measure();
    return sizes.find((each) => each.partition === PARTITION) ?? expect.fail("it is missing");
  }

  async function size(
    world: World,
  ): Promise<
    Pick<PartitionSize, "liveSessions" | "storedSessions" | "expiredSessions" | "logEvents">
  > {
    const { liveSessions, storedSessions, expiredSessions, logEvents } =
      await measurePartition(world);
    return { liveSessions, storedSessions, expiredSessions, logEvents };
  }

  const nothing = { liveSessions: 0, storedSessions: 0, expiredSessions: 0, logEvents: 0 };

  describe("measuring partitions for metrics", () => {
    test("measure() reports all 16 partitions, including empty ones", async (world) => {
      const sizes = await world.store.measure();

      expect(sizes.map(({ partition }) => partition)).toEqual([...Array(16).keys()]);
      expect(await size(world)).toEqual(nothing);
    });

    test("measure() reports how far store time is ahead of a clock that was set back", async (world) => {
      await world.head();
      await world.setTime(-3_600_000);

      // With Redis, the gap is measured against the machine's real clock, so it is much larger.
      expect((await measurePartition(world)).clockAheadMs).toBeGreaterThanOrEqual(3_600_000);
    });

    test(
      "measure() reports each audit stream's length, oldest entry age and evictions",
      async (world) => {
        const empty = { entries: 0, oldestAgeMs: 0, evicted: 0, missed: 0 };
        expect((await measurePartition(world)).audit).toEqual([
          { stream: "audit", ...empty },
          { stream: "denied", ...empty },
          { stream: "expired", ...empty },
          { stream: "routine", ...empty },
          { stream: "routine_expired", ...empty },
        ]);
        for (const at of [0, 1_000, 2_000, 3_000]) {
          await world.setTime(at);
          await world.create({ subject: `u${at}`, audit: AUDIT });
        }

        expect((await measurePartition(world)).audit[0]).toEqual({
          ...{ stream: "audit", entries: 3 },
          ...{ oldestAgeMs: 2_000, evicted: 1, missed: 0 },
        });
      },
      { auditLength: 3 },
    );

    test("a revoked session leaves the active count but stays in the stored count", async (world) => {
      const session = await world.create();
      expect(await size(world)).toEqual({ ...nothing, liveSessions: 1, storedSessions: 1 });

      await world.revoke(session);

      expect(await size(world)).toEqual({ ...nothing, storedSessions: 1, logEvents: 1 });
    });

    test("revoking a session twice does not change the active or expired counts again", async (world) => {
      const session = await world.create();
      await world.revoke(session);
      await world.revoke(session);

      expect(await size(world)).toMatchObject({ liveSessions: 0, expiredSessions: 0 });
    });

    test("an expiry is counted once, when the reaper records it", async (world) => {
      await world.create({ policy: { idleTimeoutMs: 60_000, retentionMs: 10_000 } });

      await world.setTime(60_000);
      expect(await size(world)).toMatchObject({ liveSessions: 1, expiredSessions: 0 });
      await world.store.sessions.reap(PARTITION, 100);
      expect(await size(world)).toMatchObject({ liveSessions: 0, expiredSessions: 1 });
      await world.reapAt(70_000);

      expect(await size(world)).toEqual({ ...nothing, expiredSessions: 1 });
    });

    test("an expiry is counted even if the reaper first sees the session when deleting it", async (world) => {
      await world.create({ policy: { idleTimeoutMs: 60_000, retentionMs: 10_000 } });

      await world.reapAt(70_000);

      expect(await size(world)).toEqual({ ...nothing, expiredSessions: 1 });
    });

    test("a session revoked with its subject is not counted as expired", async (world) => {
      await world.create({ policy: { idleTimeoutMs: 60_000, retentionMs: 10_000 } });
      await world.revokeSubject();

      await world.reapAt(70_000);
      await world.reapAt(80_000);

      expect(await size(world)).toMatchObject({ liveSessions: 0, expiredSessions: 0 });
    });
  });
}
