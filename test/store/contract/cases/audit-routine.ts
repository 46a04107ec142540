import { AUDIT_STREAMS, encodeOffset } from "#server/store/audit-trail.ts";
import { describe, expect } from "vitest";

import { AUDIT, readTrail } from "../audit-helpers.ts";
import { type ContractCase, PARTITION, SUBJECT, type World } from "../world.ts";

const UPDATE = { ...AUDIT, method: "coatcheck.v1.SessionService/UpdateSession" };
const UPDATE_SUBJECT = { ...AUDIT, method: "coatcheck.v1.SessionService/UpdateSubjectSessions" };
const BRIEF = { absoluteTimeoutMs: 1_000, recoveryWindowMs: 0 };
const LENGTH = { auditLength: 4 };

/** Tests that routine history has streams of its own, and evicts no security history. */
export function describeRoutineHistory(test: ContractCase): void {
  describe("routine history", () => {
    test(
      "updates and anonymous sessions do not evict a login, a demotion or a logout",
      async (world) => {
        const user = await world.create({ audit: AUDIT, eventId: "login" });
        await world.update(user, { audit: UPDATE_SUBJECT, eventId: "demotion" });
        for (let version = 2; version < 8; version += 1) {
          await world.update(user, { audit: UPDATE, expectedVersion: version });
        }
        await world.revoke(user, { audit: AUDIT, eventId: "logout" });
        for (let visit = 0; visit < 6; visit += 1) {
          const visitor = await world.create({ subject: "", audit: AUDIT });
          await world.revoke(await world.rotate(visitor, "login", { audit: AUDIT }), {
            audit: AUDIT,
          });
        }

        const ids = (await readTrail(world)).map(({ eventId }) => eventId);
        expect(ids).toEqual(["logout", "demotion", "login"]);
        expect(await readTrail(world, "routine")).toHaveLength(4);
      },
      LENGTH,
    );

    test(
      "anonymous expiries do not evict a user's, and their eviction is traced",
      async (world) => {
        await world.create({ policy: { ...BRIEF, absoluteTimeoutMs: 500 } });
        for (let visit = 0; visit < 6; visit += 1)
          await world.create({ subject: "", policy: BRIEF });

        await world.reapAt(1_000);

        expect(await readTrail(world, "expired")).toMatchObject([{ subject: SUBJECT }]);
        const read = await readExpiries(world, 0, 10);
        expect(read).toMatchObject({ passed: 2, untraced: 0 });
        expect(read.entries).toHaveLength(5);
        expect(read.evictedOwners).toHaveLength(1);
      },
      LENGTH,
    );

    test("the expiry feed pages through both kinds in order", async (world) => {
      const ids: string[] = [];
      for (const [index, subject] of ["", "a", "b", "", "", "c", ""].entries()) {
        const policy = { ...BRIEF, absoluteTimeoutMs: 100 + index };
        ids.push((await world.create({ subject, policy })).sessionId);
      }
      await world.reapAt(1_000);

      const seen: string[] = [];
      for (let after = 0; seen.length < ids.length;) {
        const { entries, passed } = await readExpiries(world, after, 2);
        expect(passed).toBe(seen.length);
        expect(entries).toHaveLength(Math.min(2, ids.length - seen.length));
        seen.push(...entries.map(({ sessionId }) => sessionId));
        after = Math.max(...entries.map(({ offset }) => encodeOffset(offset)));
      }

      expect(seen).toEqual(ids);
    });

    test(
      "routine entries age out with the others",
      async (world) => {
        await world.create({ subject: "", audit: AUDIT, policy: BRIEF });
        await world.reapAt(1_000);
        expect(await countEntries(world)).toBe(2);

        await world.reapAt(61_001);

        expect(await countEntries(world)).toBe(0);
      },
      { auditRetentionMs: 60_000 },
    );

    test(
      "an evicted routine entry is a gap even if the exporter has read only the changes so far",
      async (world) => {
        const step = {
          partition: PARTITION,
          exporter: "a",
          claimMs: 1,
          limit: 9,
          written: undefined,
        };
        await world.store.audit.export({ ...step, stream: "audit" });
        for (let visit = 0; visit < 6; visit += 1)
          await world.create({ subject: "", audit: AUDIT });

        const batch = await world.store.audit.export({ ...step, stream: "routine" });

        expect(batch?.entries).toHaveLength(4);
        expect(batch?.missed).toBe(2);
      },
      LENGTH,
    );

    test("anonymous sessions leave a tenth of the archive's queue to users", async (world) => {
      const step = { partition: PARTITION, exporter: "a", claimMs: 1, limit: 20, waitingMax: 10 };
      await world.store.exportArchive({ ...step, written: undefined });
      for (let visit = 0; visit < 12; visit += 1)
        await world.revoke(await world.create({ subject: "" }));
      const user = await world.create();
      await world.revoke(user);

      const batch = await world.store.exportArchive({ ...step, written: undefined });

      expect(batch?.records.map(({ sessionId }) => sessionId)).toContain(user.sessionId);
      expect(batch?.missed).toBe(3);
    });
  });
}

function readExpiries(world: World, after: number, limit: number) {
  return world.store.audit.readExpiries({ partition: PARTITION, after, limit });
}

async function countEntries(world: World): Promise<number> {
  return (await Promise.all(AUDIT_STREAMS.map((each) => readTrail(world, each)))).flat().length;
}
