import type { ArchiveBatch, ArchiveStep } from "#server/store/archive.ts";
import { describe, expect } from "vitest";

import { cause, type ContractCase, PARTITION, type World } from "../world.ts";

const FINAL = { idleTimeoutMs: 1_000, recoveryWindowMs: 0, retentionMs: 10_000 };

async function step(
  world: World,
  overrides: Partial<ArchiveStep> = {},
): Promise<ArchiveBatch | undefined> {
  const defaults = { exporter: "one", claimMs: 10_000, limit: 100, waitingMax: 100 };
  return await world.store.exportArchive({
    partition: PARTITION,
    written: undefined,
    ...defaults,
    ...overrides,
  });
}

/** Tests the queue of ended sessions that wait for export to an archive. */
export function describeArchive(test: ContractCase): void {
  describe("the archive queue of ended sessions", () => {
    test("ended sessions are not queued for the archive until an exporter has polled once", async (world) => {
      await world.revoke(await world.create());

      expect(await step(world)).toBeUndefined();
    });

    test("the archive gets the final state of revoked and expired sessions, even after their deletion", async (world) => {
      await step(world);
      const revoked = await world.create({ policy: FINAL });
      await world.update(revoked);
      await world.revoke(revoked, { cause: cause("user-logout") });
      const expired = await world.create({ subject: "", policy: FINAL });
      const revokedByCutoff = await world.create({ policy: FINAL });
      await world.setTime(1);
      await world.revokeSubject();

      await world.reapAt(60_000);

      expect(await world.state(revoked)).toBe("gone");
      expect((await step(world))?.records).toMatchObject([
        {
          sessionId: revoked.sessionId,
          data: Buffer.from("new facts"),
          end: { reason: "user-logout" },
        },
        { sessionId: revokedByCutoff.sessionId, state: "revoked" },
        { sessionId: expired.sessionId, state: "expired" },
      ]);
    });

    test("a session that expires and is then revoked is archived only once", async (world) => {
      await step(world);
      const session = await world.create({ policy: FINAL });
      await world.reapAt(1_000);
      await step(world, { written: await step(world) });

      await world.revoke(session);

      expect(await step(world)).toBeUndefined();
    });

    test("an unacknowledged archive batch goes to another exporter once the first one's claim expires", async (world) => {
      await step(world);
      await world.revoke(await world.create());
      const claimed = await step(world);

      await world.setTime(9_999);
      expect(await step(world, { exporter: "two" })).toBeUndefined();
      await world.setTime(10_000);
      expect(claimed?.records).toHaveLength(1);
      expect(await step(world, { exporter: "two" })).toEqual(claimed);
      expect(await step(world, { exporter: "two", written: claimed })).toBeUndefined();
    });

    test("a full archive queue drops sessions and reports the number dropped once", async (world) => {
      await step(world, { waitingMax: 2 });
      for (let index = 0; index < 5; index += 1) await world.revoke(await world.create());

      const first = await step(world, { limit: 1 });
      const second = await step(world, { written: first });

      expect([first, second]).toMatchObject([
        { missed: 3, records: [{}] },
        { missed: 0, records: [{}] },
      ]);
    });
  });
}
