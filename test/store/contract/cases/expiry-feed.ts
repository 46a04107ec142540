import { PARTITION_COUNT } from "#server/session/partition.ts";
import { EVICTED_OWNERS_MAX } from "#server/store/audit-trail.ts";
import { describe, expect } from "vitest";

import { ExpiryFollower } from "../expiry-follower.ts";
import { type ContractCase, PARTITION, type World } from "../world.ts";

const FINAL = { idleTimeoutMs: 1_000, recoveryWindowMs: 0 };
const elapsedMs = new WeakMap<World, number>();

/** Lets one session of each listed tenant expire, in that order, and returns their ids. */
async function expire(world: World, ...tenantIds: string[]): Promise<string[]> {
  const sessionIds: string[] = [];
  for (const tenantId of tenantIds) {
    sessionIds.push((await world.create({ tenantId, subject: "", policy: FINAL })).sessionId);
    elapsedMs.set(world, (elapsedMs.get(world) ?? 0) + 1_000);
    await world.reapAt(elapsedMs.get(world) ?? 0);
  }
  return sessionIds;
}

function times(count: number, tenantId: string): string[] {
  return Array<string>(count).fill(tenantId);
}

export function describeExpiryFeed(test: ContractCase): void {
  describe("the feed of expiries (P-130)", () => {
    test("delivers each later expiry of the watched tenants once, over several pages", async (world) => {
      await expire(world, "acme");
      const all = await ExpiryFollower.start(world.store);
      const acme = await ExpiryFollower.start(world.store, "acme");

      const foreign = await expire(world, ...times(60, "globex"));
      const own = await expire(world, ...times(60, "acme"));

      expect(await all.read()).toEqual([...foreign, ...own]);
      expect(await acme.read()).toEqual(own);
      expect([await all.read(), await acme.read()]).toEqual([[], []]);
    });

    test("delivers an expiry that a login records, but none that only a validation saw", async (world) => {
      const follower = await ExpiryFollower.start(world.store);
      const policy = { ...FINAL, maxSessionsPerSubject: 1 };
      const session = await world.create({ policy });
      await world.setTime(1_000);

      expect(await world.outcome(session)).toBe("expired-idle");
      expect(await follower.read()).toEqual([]);
      await world.create({ policy });
      expect(await follower.read()).toEqual([session.sessionId]);
    });

    test("delivers an idle expiry when its recovery window closes, unless it was revoked", async (world) => {
      const follower = await ExpiryFollower.start(world.store);
      const policy = { ...FINAL, recoveryWindowMs: 5_000 };
      const [left, revoked] = [await world.create({ policy }), await world.create({ policy })];

      await world.reapAt(5_999);
      await world.revoke(revoked);
      expect(await follower.read()).toEqual([]);
      await world.reapAt(6_000);

      expect(await follower.read()).toEqual([left.sessionId]);
      expect(await world.events()).toMatchObject([{ target: { sessionId: revoked.sessionId } }]);
    });

    test("delivers the expiry of a session whose record was erased since", async (world) => {
      const follower = await ExpiryFollower.start(world.store);
      const [sessionId = ""] = await expire(world, "acme");

      await world.store.sessions.erase(sessionId);

      expect(await world.state({ sessionId })).toBe("gone");
      expect(await follower.read()).toEqual([sessionId]);
    });

    test(
      "has no gap for a watcher that keeps up with a full trail",
      async (world) => {
        const all = await ExpiryFollower.start(world.store);
        const acme = await ExpiryFollower.start(world.store, "acme");

        for (let round = 0; round < 5; round += 1) {
          const sessionIds = await expire(world, "acme", "acme", "acme");
          expect([await all.read(), await acme.read()]).toEqual([sessionIds, sessionIds]);
        }
      },
      { auditLength: 3 },
    );

    test(
      "reports an eviction from the middle once, and only to watchers of its tenant",
      async (world) => {
        const [all, quiet, busy] = [
          await ExpiryFollower.start(world.store),
          await ExpiryFollower.start(world.store, "quiet"),
          await ExpiryFollower.start(world.store, "other", "busy"),
        ];

        const [oldest, , ...retained] = await expire(world, "quiet", ...times(4, "busy"));

        expect(await all.read()).toEqual(["MISSING", oldest, ...retained]);
        expect(await busy.read()).toEqual(["MISSING", ...retained]);
        expect(await quiet.read()).toEqual([oldest]);
        expect([await all.read(), await busy.read(), await quiet.read()]).toEqual([[], [], []]);
      },
      { auditLength: 4 },
    );

    test("reports an expiry that aged out with the whole trail, unless it was delivered", async (world) => {
      const behind = await ExpiryFollower.start(world.store, "acme");
      const current = await ExpiryFollower.start(world.store, "acme");
      const own = await expire(world, "acme");
      expect(await current.read()).toEqual(own);

      await world.reapAt(40 * 86_400_000);

      expect([await behind.read(), await current.read()]).toEqual([["MISSING"], []]);
    });

    test(
      "has no gap if the tenant's only evicted entry had been delivered",
      async (world) => {
        const acme = await ExpiryFollower.start(world.store, "acme");
        const own = await expire(world, "acme", "acme", "acme");
        expect(await acme.read()).toEqual(own);

        await expire(world, ...times(6, "globex"));

        expect(await acme.read()).toEqual([]);
      },
      { auditLength: 3 },
    );

    test(
      "reports an eviction although too many tenants had one to remember them all",
      async (world) => {
        const first = await ExpiryFollower.start(world.store, "first");
        const others = Array.from({ length: EVICTED_OWNERS_MAX + 1 }, (_, at) => `tenant-${at}`);

        await expire(world, "first", ...others);

        const query = { partition: PARTITION, after: 0, limit: 1 };
        const { evictedOwners } = await world.store.audit.readExpiries(query);
        expect(evictedOwners).toHaveLength(EVICTED_OWNERS_MAX);
        expect(await first.read()).toEqual(["MISSING"]);
      },
      { auditLength: 1 },
    );

    test(
      "reports entries that aged out unread, and keeps an idle cursor usable",
      async (world) => {
        const late = await ExpiryFollower.start(world.store, "acme");
        await expire(world, "acme");
        const current = await ExpiryFollower.start(world.store, "acme");

        await world.reapAt(60_000);

        expect([await late.read(), await current.read()]).toEqual([["MISSING"], []]);
      },
      { auditRetentionMs: 5_000 },
    );

    test(
      "reports an expiry that got no entry",
      async (world) => {
        const acme = await ExpiryFollower.start(world.store, "acme");

        await expire(world, "acme");

        expect([await acme.read(), await acme.read()]).toEqual([["MISSING"], []]);
      },
      { auditLength: 0 },
    );

    test("reports a new generation, and goes on with the retained entries", async (world) => {
      const follower = await ExpiryFollower.start(world.store);
      const sessionIds = await expire(world, "acme");

      await world.openGeneration();

      expect(await follower.read()).toEqual(["NEW_GENERATION", ...sessionIds]);
    });

    test("reports a change of tenants, but not one of their order", async (world) => {
      const follower = await ExpiryFollower.start(world.store, "acme", "globex");

      follower.tenantIds = ["globex", "acme"];
      expect(await follower.read()).toEqual([]);
      follower.tenantIds = [];
      expect(await follower.read()).toEqual(times(PARTITION_COUNT, "TENANTS_CHANGED"));
    });
  });
}
