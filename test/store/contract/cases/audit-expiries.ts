import type { AuditEntry, AuditStream } from "#server/store/audit-trail.ts";
import { describe, expect } from "vitest";

import { type ContractCase, PARTITION, type World } from "../world.ts";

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

export function describeExpiries(test: ContractCase): void {
  describe("auditing of expired sessions", () => {
    test("no expiry is audited for a session that was revoked individually or with its tenant", async (world) => {
      await world.revoke(await world.create({ policy: FINAL }));
      await world.create({ policy: FINAL });
      await world.revokeTenant();

      await world.reapAt(60_000);

      expect(await entries(world)).toEqual([]);
    });

    test("an expiry is written once to the audit trail and never to the revocation log", async (world) => {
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

    test("a new login audits the expiry of the user's old session if the reaper has not run yet", async (world) => {
      const policy = { ...FINAL, maxSessionsPerSubject: 1 };
      const { sessionId } = await world.create({ policy });
      await world.setTime(1_000);

      await world.create({ policy });

      expect(await entries(world)).toMatchObject([{ sessionId }]);
    });

    test("an idle expiry is not audited until the recovery window has closed", async (world) => {
      await world.create({ policy: RECOVERABLE });

      await world.reapAt(5_999);
      expect(await entries(world)).toEqual([]);

      await world.reapAt(6_000);
      expect(await entries(world)).toMatchObject([{ reasonAdmin: "EXPIRED_IDLE" }]);
    });

    test("an expiry is audited at the absolute deadline if that falls inside the recovery window", async (world) => {
      await world.create({ policy: { ...RECOVERABLE, absoluteTimeoutMs: 3_000 } });

      await world.reapAt(1_000);
      await world.reapAt(3_000);

      expect(await entries(world)).toMatchObject([{ reasonAdmin: "EXPIRED_ABSOLUTE" }]);
    });

    test(
      "expiry entries do not evict the audit entries of session changes",
      async (world) => {
        await world.create({ audit });
        for (let made = 0; made < 5; made += 1)
          await world.create({ subject: `u${made}`, policy: FINAL });

        await world.reapAt(1_000);

        expect(await entries(world)).toHaveLength(2);
        expect(await entries(world, "audit")).toMatchObject([audit]);
      },
      { auditLength: 2 },
    );

    test(
      "neither expiries nor changes are audited when the audit length is 0",
      async (world) => {
        await world.create({ audit, policy: FINAL });

        await world.reapAt(1_000);

        expect([await entries(world), await entries(world, "audit")]).toEqual([[], []]);
      },
      { auditLength: 0 },
    );
  });
}
