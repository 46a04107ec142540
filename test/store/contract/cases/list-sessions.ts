import type { ListCursor } from "#server/store/commands/read-sessions.ts";
import type { SessionRecord } from "#server/store/commands/session-record.ts";
import { describe, expect } from "vitest";

import { type ContractCase, sessionIds, START_MS, SUBJECT, TENANT, type World } from "../world.ts";

export function describeList(test: ContractCase): void {
  describe("listing a subject's sessions", () => {
    test("a listing returns only the subject's active sessions, oldest first", async (world) => {
      const sessions = await createMany(world, 3);
      await world.create({ subject: "bob" });
      await world.create({ tenantId: "umbrella" });
      await world.revoke(sessions[1] ?? expect.fail("no session"));

      const listed = await listAll(world, 10);

      expect(sessionIds(listed)).toEqual([sessions[0]?.sessionId, sessions[2]?.sessionId]);
      expect(listed[0]).toEqual(
        await world.store.sessions.read(sessions[0]?.sessionId ?? expect.fail("no session")),
      );
    });

    test("a listing omits expired sessions and those revoked with their subject", async (world) => {
      // Without a session limit, a creation does not prune the index, so the ended sessions stay in
      // it.
      const policy = { maxSessionsPerSubject: 0 };
      await world.create({ policy });
      await world.revokeSubject();
      await world.create({ policy: { ...policy, idleTimeoutMs: 1_000 } });
      const live = await world.create({ policy });
      await world.setTime(1_000);

      expect(sessionIds(await listAll(world, 10))).toEqual([live.sessionId]);
    });

    test("listing a subject without sessions returns an empty page and no cursor", async (world) => {
      expect(await listPage(world, 1)).toEqual({ records: [], next: undefined });
    });

    for (const limit of [1, 2, 3, 7, 8, 100]) {
      test(`listing with a page size of ${limit} returns each session exactly once`, async (world) => {
        const sessions = await createMany(world, 7);

        const listed = await listAll(world, limit);

        expect(sessionIds(listed)).toEqual(sessionIds(sessions));
      });
    }

    test("paging returns sessions created in the same millisecond exactly once each", async (world) => {
      const sessions = [];
      for (let count = 0; count < 7; count += 1) {
        sessions.push(await world.create({ policy: { maxSessionsPerSubject: 0 } }));
      }

      const listed = await listAll(world, 2);

      expect(sessionIds(listed)).toEqual(sessionIds(sessions).toSorted());
    });

    test("a listing continues from a cursor whose session has since been revoked", async (world) => {
      const sessions = await createMany(world, 4);
      const page = await listPage(world, 2);
      await world.revoke(sessions[1] ?? expect.fail("no session"));

      const rest = await listAll(world, 2, page.next);

      expect(sessionIds(rest)).toEqual(sessionIds(sessions.slice(2)));
    });

    test("a listing continues from a revoked session's cursor among 1,200 with the same creation time", async (world) => {
      const policy = { maxSessionsPerSubject: 0 };
      const created = await Promise.all(
        Array.from({ length: 1_200 }, () => world.create({ policy })),
      );
      const ids = sessionIds(created).toSorted();
      await world.revoke({ sessionId: ids[1_100] ?? expect.fail("no session") });

      const rest = await listAll(world, 50, {
        createdAtMs: START_MS,
        sessionId: ids[1_100] ?? "",
      });

      expect(sessionIds(rest)).toEqual(ids.slice(1_101));
    });

    test("a listing continues from a cursor whose session has since expired but is recoverable", async (world) => {
      const policy = { idleTimeoutMs: 10_000, recoveryWindowMs: 3_600_000 };
      const first = await world.create({ policy });
      await world.setTime(1);
      const second = await world.create();
      await world.setTime(10_000);
      const third = await world.create();

      const rest = await listAll(world, 1, { createdAtMs: START_MS, ...first });

      expect(await world.outcome(first)).toBe("expired-idle");
      expect(sessionIds(rest)).toEqual([second.sessionId, third.sessionId]);
    });

    test("creating a session between two pages causes no session to be skipped or repeated", async (world) => {
      const sessions = await createMany(world, 4);
      const page = await listPage(world, 2);
      await world.setTime(60_000);
      const later = await world.create({ policy: { maxSessionsPerSubject: 0 } });

      const rest = await listAll(world, 2, page.next);

      expect(sessionIds([...page.records, ...rest])).toEqual(sessionIds([...sessions, later]));
    });
  });
}

/** Creates sessions one second apart, without a session limit. */
async function createMany(
  world: World,
  count: number,
): Promise<readonly { readonly sessionId: string }[]> {
  const sessions = [];
  for (let number = 0; number < count; number += 1) {
    await world.setTime(number * 1_000);
    sessions.push(await world.create({ policy: { maxSessionsPerSubject: 0 } }));
  }
  return sessions;
}

async function listPage(world: World, limit: number, after?: ListCursor) {
  return await world.store.sessions.list({ tenantId: TENANT, subject: SUBJECT, limit, after });
}

async function listAll(
  world: World,
  limit: number,
  after?: ListCursor,
): Promise<readonly SessionRecord[]> {
  const records: SessionRecord[] = [];
  let cursor = after;
  do {
    const page = await listPage(world, limit, cursor);
    expect(page.records.length).toBeLessThanOrEqual(limit);
    records.push(...page.records);
    cursor = page.next;
  } while (cursor !== undefined);
  return records;
}
