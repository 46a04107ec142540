import type { AuditEntry, AuditStream } from "#server/store/audit-trail.js";
import { describe, expect } from "vitest";

import { type ContractCase, PARTITION, type World } from "../world.js";

const FINAL = { idleTimeoutMs: 1_000, recoveryWindowMs: 0, retentionMs: 10_000 };
const RECOVERABLE = { ...FINAL, recoveryWindowMs: 5_000 };
const audit = { method: "CreateSession", caller: "login", origin: "login/pod-7" };

async function entries(
  world: World,
  stream: AuditStream = "expired",
): Promise<readonly AuditEntry[]> {
  const query = { partition: PARTITION, stream, before: undefined, limit: 100 };
  return (await world.store.audit.read(query)).entries;
}

/** The entries that expiries leave. */
export function describeExpiries(test: ContractCase): void {
  describe("an expiry", () => {
    test("is not told of a session that was revoked, by a cutoff too", async (world) => {
      await world.revoke(await world.create({ policy: FINAL }));
      await world.create({ policy: FINAL });
      await world.revokeTenant();

      await world.reapAt(60_000);

      expect(await entries(world)).toEqual([]);
    });

    test("is told once in the audit trail, and not in the log", async (world) => {
      const { sessionId } = await world.create({ policy: FINAL });

      for (const atMs of [1_000, 2_000, 60_000]) await world.reapAt(atMs);

      expect(await entries(world)).toMatchObject([
        {
          method: "expiry",
          tenantId: "acme",
          subject: "alice",
          sessionId,
          reasonAdmin: "EXPIRED_IDLE",
        },
      ]);
      expect(await world.events()).toEqual([]);
    });

    test("is told by a login that comes before the reaper", async (world) => {
      const policy = { ...FINAL, maxSessionsPerSubject: 1 };
      const { sessionId } = await world.create({ policy });
      await world.at(1_000);

      await world.create({ policy });

      expect(await entries(world)).toMatchObject([{ sessionId }]);
    });

    test("is not told while the session can be recovered", async (world) => {
      await world.create({ policy: RECOVERABLE });

      await world.reapAt(5_999);
      expect(await entries(world)).toEqual([]);

      await world.reapAt(6_000);
      expect(await entries(world)).toMatchObject([{ reasonAdmin: "EXPIRED_IDLE" }]);
    });

    test("is told at the absolute deadline, which cuts a recovery short", async (world) => {
      await world.create({ policy: { ...RECOVERABLE, absoluteTimeoutMs: 3_000 } });

      await world.reapAt(1_000);
      await world.reapAt(3_000);

      expect(await entries(world)).toMatchObject([{ reasonAdmin: "EXPIRED_ABSOLUTE" }]);
    });

    test(
      "displaces no change",
      async (world) => {
        await world.create({ audit });
        for (let made = 0; made < 5; made += 1) await world.create({ subject: "", policy: FINAL });

        await world.reapAt(1_000);

        expect(await entries(world)).toHaveLength(2);
        expect(await entries(world, "audit")).toMatchObject([audit]);
      },
      { auditLength: 2 },
    );

    test(
      "leaves no entry where the trail is switched off, nor does a change",
      async (world) => {
        await world.create({ audit, policy: FINAL });

        await world.reapAt(1_000);

        expect([await entries(world), await entries(world, "audit")]).toEqual([[], []]);
      },
      { auditLength: 0 },
    );
  });
}
