import type { SessionFilter } from "#server/store/commands/read-sessions.ts";
import type { SessionRecord } from "#server/store/commands/session-record.ts";
import { describe, expect } from "vitest";

import {
  type ContractCase,
  PARTITION,
  type SessionCredential,
  START_MS,
  TENANT,
  type World,
} from "../world.ts";

/** More sessions than one search step scans. */
const MANY = 200;
/** How many extra sessions a step may return, because ids can share a hash bucket. */
const MORE = 40;

const UNLIMITED = { maxSessionsPerSubject: 0 };

const ANY: SessionFilter = {
  tenantId: undefined,
  state: undefined,
  createdBeforeMs: undefined,
  dataContains: [],
};

interface Found {
  readonly ids: readonly string[];
  readonly records: readonly SessionRecord[];
  readonly steps: number;
}

export function describeFind(test: ContractCase): void {
  /** Runs search steps until the search is complete, optionally starting from a cursor. */
  async function find(
    world: World,
    filter: Partial<SessionFilter> = {},
    { limit = 50, after }: { readonly limit?: number; readonly after?: string } = {},
  ): Promise<Found> {
    const records: SessionRecord[] = [];
    let cursor: string | undefined = after;
    for (let steps = 1; ; steps += 1) {
      const query = { partition: PARTITION, filter: { ...ANY, ...filter }, after: cursor, limit };
      const step = await world.store.sessions.find(query);
      expect(step.records.length).toBeLessThanOrEqual(limit + MORE);
      records.push(...step.records);
      cursor = step.next;
      if (cursor === undefined) {
        return { ids: sorted(records), records, steps };
      }
    }
  }

  async function createMany(
    world: World,
    overrides: Parameters<World["create"]>[0] = {},
    number = MANY,
  ): Promise<readonly SessionCredential[]> {
    return await Promise.all(
      Array.from({ length: number }, () => world.create({ ...overrides, policy: UNLIMITED })),
    );
  }

  describe("searching for sessions", () => {
    test("an unfiltered search returns every session over several steps, including anonymous ones", async (world) => {
      const sessions = [
        ...(await createMany(world)),
        await world.create({ subject: "" }),
        await world.create({ tenantId: "umbrella" }),
      ];

      const found = await find(world);

      expect(found.ids).toEqual(sorted(sessions));
      expect(found.steps).toBeGreaterThan(3);
    });

    test("a search step stops at its scan limit even if no session matched", async (world) => {
      await createMany(world);

      const found = await find(world, { dataContains: [Buffer.from("in no session")] });

      expect(found.ids).toEqual([]);
      expect(found.steps).toBeGreaterThan(2);
    });

    test("a search by tenant skips 200 sessions of another tenant in a single step", async (world) => {
      const session = await world.create();
      await createMany(world, { tenantId: "umbrella" });

      expect(await find(world, { tenantId: TENANT })).toMatchObject({
        ids: [session.sessionId],
        steps: 1,
      });
    });

    test("a search by byte patterns returns only sessions whose data contains all of them", async (world) => {
      const session = await world.create({ data: Buffer.from([1, 0, 255, 7]) });
      await world.create({ data: Buffer.from([1, 0, 255]) });
      await world.create({ data: Buffer.from([255, 7]) });

      const dataContains = [Buffer.from([255, 7]), Buffer.from([0, 255])];

      expect((await find(world, { dataContains })).ids).toEqual([session.sessionId]);
    });

    test("a search by creation time excludes sessions created exactly at that time", async (world) => {
      const session = await world.create();
      await world.setTime(1);
      await world.create();

      expect((await find(world, { createdBeforeMs: START_MS + 1 })).ids).toEqual([
        session.sessionId,
      ]);
    });

    test("a search by state uses the current state, including expiries and revocations not yet recorded", async (world) => {
      const expired = await world.create({ policy: { ...UNLIMITED, idleTimeoutMs: 1_000 } });
      const revoked = await world.create({ policy: UNLIMITED });
      await world.revoke(revoked);
      const revokedByCutoff = await world.create({ policy: UNLIMITED, clientId: "tv" });
      await world.revokeTenant({ clientId: "tv" });
      await world.setTime(1_000);
      const live = await world.create({ policy: UNLIMITED });

      const { records: ended } = await find(world, { tenantId: TENANT, state: "revoked" });

      expect(sorted(ended)).toEqual(sorted([revoked, revokedByCutoff]));
      expect(ended.map(({ end }) => end?.reason)).toEqual(["admin", "admin"]);
      expect((await find(world, { state: "expired" })).ids).toEqual([expired.sessionId]);
      expect((await find(world, { state: "active" })).ids).toEqual([live.sessionId]);
      expect((await find(world)).ids).toHaveLength(4);
    });

    test("a search finds every session that stays active while others are created and revoked", async (world) => {
      const sessions = await createMany(world);
      const query = { partition: PARTITION, filter: ANY, after: undefined, limit: 20 };
      const { records, next } = await world.store.sessions.find(query);
      const gone = sessions.slice(0, 50);
      for (const session of gone) await world.revoke(session);
      await createMany(world, {}, 300);

      const { ids } = await find(world, {}, { after: next ?? expect.fail("it was one step") });

      const found = new Set([...sorted(records), ...ids]);
      expect(sorted(sessions.slice(50)).filter((id) => !found.has(id))).toEqual([]);
    });

    test("a search restarts from the beginning after a failover starts a new log generation", async (world) => {
      const sessions = await createMany(world);
      const query = { partition: PARTITION, filter: ANY, after: undefined, limit: 20 };
      const { next = "" } = await world.store.sessions.find(query);
      await world.openGeneration();

      expect((await find(world, {}, { after: next })).ids).toEqual(sorted(sessions));
    });

    test("a count-only search returns the number of matches and the tenant's total, but no records", async (world) => {
      await createMany(world, { clientId: "web" }, 5);
      await createMany(world, { data: Buffer.from("tv") }, 3);
      const filter = { ...ANY, tenantId: TENANT, dataContains: [Buffer.from("tv")] };
      const query = { partition: PARTITION, filter, after: undefined, limit: undefined };

      expect(await world.store.sessions.find(query)).toEqual({
        ...{ records: [], read: 8, matched: 3, tenantSessions: 8 },
        next: undefined,
      });
      await world.revokeTenant();
      expect(await world.store.sessions.find(query)).toMatchObject({ tenantSessions: 0 });
    });

    test("after a tenant revocation, the tenant's total counts a new session until it is revoked", async (world) => {
      await createMany(world, {}, 3);
      await world.revokeTenant();
      const since = await world.create({ subject: "newcomer" });
      const filter = { ...ANY, tenantId: TENANT };
      const query = { partition: PARTITION, filter, after: undefined, limit: undefined };
      expect(await world.store.sessions.find(query)).toMatchObject({ tenantSessions: 1 });

      await world.revoke(since);

      expect(await world.store.sessions.find(query)).toMatchObject({ tenantSessions: 0 });
    });
  });
}

/** Returns the sorted ids without duplicates, because a search may return a session twice. */
function sorted(sessions: readonly Pick<SessionCredential, "sessionId">[]): readonly string[] {
  return [...new Set(sessions.map(({ sessionId }) => sessionId))].sort();
}
