import type { ArchiveBatch } from "#server/store/archive.ts";
import type { SubjectScanQuery } from "#server/store/commands/read-sessions.ts";
import { describe, expect } from "vitest";

import { cause, type ContractCase, PARTITION, SUBJECT, TENANT, type World } from "../world.ts";

const BRIEF = { idleTimeoutMs: 1_000, recoveryWindowMs: 0, retentionMs: 10_000 };

async function scan(world: World, query: Partial<SubjectScanQuery> = {}): Promise<string[]> {
  const found = new Set<string>();
  let { after } = query;
  do {
    const owner = { tenantId: TENANT, subject: SUBJECT };
    const step = await world.store.sessions.scanSubject({ ...owner, ...query, after });
    for (const id of step.sessionIds) found.add(id);
    for (const { sessionId } of step.archived) found.add(sessionId);
    after = step.next;
  } while (after !== undefined);
  return [...found].sort();
}

function pollArchive({ store }: World): Promise<ArchiveBatch | undefined> {
  const exporter = { exporter: "one", claimMs: 10_000, limit: 100, waitingMax: 100 };
  return store.exportArchive({ partition: PARTITION, written: undefined, ...exporter });
}

function idsOf(...sessions: readonly { readonly sessionId: string }[]): string[] {
  return sessions.map(({ sessionId }) => sessionId).sort();
}

/** Contract cases for finding and erasing a subject's stored sessions. */
export function describeErasure(test: ContractCase): void {
  describe("erasing sessions", () => {
    describeScan(test);
    describeErase(test);
  });
}

function describeScan(test: ContractCase): void {
  test("a scan finds a subject's live, revoked and expired sessions, and no others", async (world) => {
    const expired = await world.create({ policy: BRIEF });
    const revoked = await world.create();
    await world.revoke(revoked);
    await world.reapAt(1_000);
    const live = [];
    for (let count = 0; count < 70; count += 1) {
      live.push(await world.create({ policy: { maxSessionsPerSubject: 0 } }));
      await world.create({ subject: "" });
    }

    expect(await scan(world)).toEqual(idsOf(expired, revoked, ...live));
  });

  test("a scan misses no session that ends while it runs", async (world) => {
    const sessions = [];
    for (let count = 0; count < 200; count += 1) {
      sessions.push(await world.create({ policy: { maxSessionsPerSubject: 0 } }));
    }
    const owner = { tenantId: TENANT, subject: SUBJECT };
    const first = await world.store.sessions.scanSubject({ ...owner, after: undefined });
    expect(first.next).toBeDefined();

    for (const session of sessions) await world.revoke(session);

    const found = new Set([...first.sessionIds, ...(await scan(world, { after: first.next }))]);
    expect([...found].sort()).toEqual(idsOf(...sessions));
  });

  test("a scan of the archive's queue finds sessions whose record is gone", async (world) => {
    await pollArchive(world);
    const wanted = await world.create({ policy: BRIEF, data: Buffer.from("a needle here") });
    await world.revoke(wanted);
    await world.revoke(await world.create({ policy: BRIEF }));
    await world.reapAt(60_000);

    expect(await scan(world, { archivedWith: Buffer.from("needle") })).toEqual(idsOf(wanted));
    expect(await world.store.sessions.erase(wanted.sessionId)).toBe("absent");
    expect(await scan(world, { archivedWith: Buffer.from("needle") })).toEqual([]);
    expect((await pollArchive(world))?.records).toHaveLength(1);
  });
}

function describeErase(test: ContractCase): void {
  test("a session that is live or can be recovered is not erased", async (world) => {
    const live = await world.create();
    const idle = await world.create({ policy: { ...BRIEF, recoveryWindowMs: 60_000 } });
    await world.reapAt(1_000);

    expect(await world.store.sessions.erase(live.sessionId)).toBe("not-ended");
    expect(await world.store.sessions.erase(idle.sessionId)).toBe("not-ended");
    expect(await scan(world)).toEqual(idsOf(live, idle));
  });

  test("erasing some sessions under a cutoff revives none of the others", async (world) => {
    await pollArchive(world);
    const sessions = [];
    for (let count = 0; count < 30; count += 1) {
      sessions.push(await world.create({ policy: { maxSessionsPerSubject: 0 } }));
    }
    await world.store.sessions.revokeScope({
      partition: PARTITION,
      scope: { kind: "subject", tenantId: TENANT, subject: SUBJECT, exceptSessionId: undefined },
      ...{ cause: cause(), request: undefined, eventId: "erasure", skipsArchive: true },
    });

    for (let next = sessions.pop(); next !== undefined; next = sessions.pop()) {
      expect(await pollArchive(world)).toBeUndefined();
      expect(await world.store.sessions.erase(next.sessionId)).toBe("erased");
      expect(await world.outcome(next)).toBe("not-found");
      const outcomes = await Promise.all(sessions.map((other) => world.outcome(other)));
      expect(outcomes).toEqual(sessions.map(() => "revoked"));
    }
    expect(await scan(world)).toEqual([]);
    expect(await world.events()).toHaveLength(1);
    const sizes = await world.store.measure();
    expect(sizes.find((size) => size.partition === PARTITION)).toMatchObject({ liveSessions: 0 });
  });
}
