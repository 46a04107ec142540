import {
  MARKED_KEYS_MAX,
  type MarkedValues,
  MOVE_MARKS_MAX,
  type MoveMarksQuery,
} from "#server/store/commands/move-marks.ts";
import { describe, expect } from "vitest";

import { type ContractCase, PARTITION, request, SUBJECT, TENANT, type World } from "../world.ts";

const DAY_MS = 86_400_000;

async function register({ store }: World, tenantIds?: readonly string[]): Promise<void> {
  await store.sessions.registerMigration({ partition: PARTITION, tenantIds, keepMs: 2 * DAY_MS });
}

async function marksOf({ store }: World, overrides: Partial<MoveMarksQuery> = {}) {
  const session = { tenantId: TENANT, clientId: "web", subject: SUBJECT, ...overrides };
  return await store.sessions.readMoveMarks({ partition: PARTITION, ...session });
}

async function isRevoked(world: World, overrides: Partial<MoveMarksQuery> = {}) {
  return (await marksOf(world, overrides)).revocations.length > 0;
}

async function change(
  { store }: World,
  values: MarkedValues,
  { key, subject = SUBJECT }: { key?: string; subject?: string } = {},
): Promise<void> {
  const owner = { tenantId: TENANT, subject };
  const idempotent = key === undefined ? undefined : request(key);
  await store.sessions.announceChange({ ...owner, eventId: "e", values, request: idempotent });
}

/** Tests the marks that cover the sessions of an old store (P-172). */
export function describeMoveMarks(test: ContractCase): void {
  describe("move marks", () => {
    test("only a registered tenant's revocations and changes are marked", async (world) => {
      await world.revokeScope({ kind: "all" });
      await register(world, ["other"]);
      await world.revokeSubject();
      await world.revokeTenant();
      await change(world, { role: "guest" });
      await register(world, [TENANT]);
      const head = await world.head();
      expect(await marksOf(world)).toEqual({ head, revocations: [] });

      await world.revokeSubject();

      expect(await isRevoked(world)).toBe(true);
      expect(await isRevoked(world, { subject: "bob" })).toBe(false);
      expect(await isRevoked(world, { subject: "" })).toBe(false);
    });

    test("a registration without tenants covers all of them", async (world) => {
      await register(world);

      await world.revokeSubject();

      expect(await isRevoked(world)).toBe(true);
    });

    test("a wider revocation marks exactly its scope, whatever its creation time", async (world) => {
      await register(world);
      const others = [{ subject: "" }, { clientId: "app" }, { tenantId: "other" }];
      async function covered(): Promise<boolean[]> {
        return await Promise.all(others.map((other) => isRevoked(world, other)));
      }

      await world.revokeTenant({ clientId: "web", createdBeforeMs: 1 });
      expect(await covered()).toEqual([true, false, false]);
      await world.revokeTenant();
      expect(await covered()).toEqual([true, true, false]);
      await world.revokeScope({ kind: "all" });
      expect(await covered()).toEqual([true, true, true]);
    });

    test("a repeated revocation changes its mark", async (world) => {
      await register(world);
      await world.revokeSubject();
      const first = await marksOf(world);

      await world.revokeSubject();

      expect((await marksOf(world)).revocations).not.toEqual(first.revocations);
    });

    test("a change marks the latest value of each key, until a revocation", async (world) => {
      await register(world);
      await change(world, { role: "admin", plan: "gold" }, { key: "first" });
      await change(world, { role: "guest" });
      await change(world, { role: "admin", plan: "gold" }, { key: "first" });
      expect(await marksOf(world)).toMatchObject({
        revocations: [],
        update: { values: { role: "guest", plan: "gold" } },
      });

      await world.revokeSubject();

      expect((await marksOf(world)).update).toBeUndefined();
    });

    test("a change of too many keys counts as a revocation", async (world) => {
      await register(world);
      const keys = Array.from({ length: MARKED_KEYS_MAX }, (_, index) => [`k${index}`, "v"]);
      await change(world, Object.fromEntries(keys) as MarkedValues);
      expect(await isRevoked(world)).toBe(false);

      await change(world, { more: "v" });

      expect(await isRevoked(world)).toBe(true);
    });

    test("a registration ends unless it is renewed", async (world) => {
      await register(world, [TENANT]);
      await world.setTime(2 * DAY_MS - 1);
      await register(world, [TENANT]);
      await world.setTime(4 * DAY_MS - 2);
      await world.revokeSubject();
      expect(await isRevoked(world)).toBe(true);

      await world.setTime(5 * DAY_MS);
      await world.revokeSubject({ subject: "bob" });

      expect(await isRevoked(world, { subject: "bob" })).toBe(false);
    });

    test("at its limit, a tenant forgets no revocation and costs other tenants nothing", async (world) => {
      await register(world);
      // A revocation releases the mark of an update.
      for (let round = 0; round < 3; round += 1) {
        await change(world, { role: "guest" }, { subject: "s0" });
        await world.revokeSubject({ subject: "s0" });
      }
      for (let first = 0; first < MOVE_MARKS_MAX; first += 500) {
        const subjects = Array.from({ length: 500 }, (_, index) => `s${first + index}`);
        await Promise.all(subjects.map((subject) => world.revokeSubject({ subject })));
      }
      await world.revokeSubject({ subject: "s0" });
      expect((await marksOf(world)).overflow).toBeUndefined();

      await world.revokeSubject();

      const { revocations, overflow } = await marksOf(world);
      expect([revocations, typeof overflow]).toEqual([[], "string"]);
      const other = { tenantId: "other", subject: SUBJECT };
      await world.revokeScope({ kind: "subject", ...other, exceptSessionId: undefined });
      expect((await marksOf(world, other)).overflow).toBeUndefined();
      expect(await isRevoked(world, other)).toBe(true);
    });
  });
}
