import type { LimitAction } from "#server/session/policy.ts";
import { describe, expect } from "vitest";

import {
  type ContractCase,
  mustBe,
  request,
  type SessionCredential,
  sessionIds,
  SUBJECT,
  TENANT,
  type World,
} from "../world.ts";

/** How many sessions the subject has before a limit applies: more than any one script reads. */
const MANY = 1_200;

/** More sessions than one step reads or revokes, but few enough to be a valid session limit. */
const SOME = 120;

/** The number of distinct creation times that the sessions are spread over. */
const INSTANTS = 12;

const UNLIMITED = { maxSessionsPerSubject: 0 };

/** Tests session limits for a subject that already has far more sessions than allowed. */
export function describeLargeIndex(test: ContractCase): void {
  describe("a subject with far more sessions than its limit", () => {
    test("EVICT_OLDEST revokes all of a subject's 1,198 excess sessions, oldest first", async (world) => {
      const sessions = await createMany(world);

      const created = await createLimited(world, "evict-oldest", { eventId: "surplus" });
      const { events, ended } = await endings(world);

      expect(indexRanges(sessions, ended)).toBe("0-1197");
      expect(new Set(events.map(({ eventId }) => eventId)).size).toBe(MANY - 2);
      expect(events[0]).toMatchObject({ reason: "limit-exceeded", initiatingEntity: "policy" });
      expect(indexRanges([...sessions, created], await liveOf(world))).toBe("1198-1200");
      expect(created.surplus + created.evicted.length).toBe(MANY - 2);
      expect(ended.slice(-created.evicted.length)).toEqual(created.evicted);
    });

    test("EVICT_LEAST_RECENTLY_USED keeps only the most recently used of 1,200 sessions", async (world) => {
      const sessions = await createMany(world);
      const used = [sessions[7], sessions[600]].map((each) => each ?? expect.fail("no session"));
      await world.setTime(120_000);
      for (const session of used) await world.touch(session);

      const created = await createLimited(world, "evict-least-recently-used");

      expect(indexRanges([...sessions, created], await liveOf(world))).toBe("7 600 1200");
    });

    test("EVICT_ALL revokes all 1,200 existing sessions of a subject", async (world) => {
      const sessions = await createMany(world);

      const created = await createLimited(world, "evict-all");

      expect(indexRanges([...sessions, created], await liveOf(world))).toBe("1200");
    });

    test("DENY revokes nothing when the subject is far over its session limit", async (world) => {
      await createMany(world);

      const policy = { maxSessionsPerSubject: 3, limitAction: "deny" } as const;

      expect(await world.tryCreate({ policy })).toEqual({
        kind: "limit-reached",
        liveSessions: MANY,
      });
      expect(await world.events()).toEqual([]);
      expect(await liveOf(world)).toHaveLength(MANY);
    });

    test("retrying a creation that evicted many sessions returns the same result and evicts no more", async (world) => {
      await createMany(world);
      const first = await createLimited(world, "evict-oldest", { request: request("login") });
      const { ended } = await endings(world);

      const again = await createLimited(world, "evict-oldest", { request: request("login") });

      expect(again).toMatchObject({
        sessionId: first.sessionId,
        evicted: first.evicted,
        revision: first.revision,
        repeated: true,
      });
      expect((await endings(world)).ended).toHaveLength(ended.length);
    });

    test("a creation does not evict the one active session among many revoked ones", async (world) => {
      const sessions = await createMany(world);
      const [first] = sessions;
      await world.revokeSubject({ exceptSessionId: first?.sessionId ?? "" });
      await world.setTime(100_000);

      const created = await createLimited(world, "evict-oldest");

      expect(created).toMatchObject({ evicted: [], surplus: 0 });
      expect(indexRanges([...sessions, created], await liveOf(world))).toBe("0 1200");
    });

    test("a creation neither counts nor evicts a large number of recoverable expired sessions", async (world) => {
      const policy = { ...UNLIMITED, idleTimeoutMs: 60_000, recoveryWindowMs: 3_600_000 };
      const sessions = await createMany(world, policy);
      const kept = sessions.slice(0, 2);
      await world.setTime(50_000);
      for (const session of kept) await world.touch(session);
      await world.setTime(90_000);

      for (const limitAction of ["deny", "evict-oldest"] as const) {
        const created = await createLimited(world, limitAction, { max: 4 });
        expect(created).toMatchObject({ evicted: [], surplus: 0 });
      }

      expect(await liveOf(world)).toHaveLength(4);
      expect(await world.outcome(sessions[5] ?? expect.fail("no session"))).toBe("expired-idle");
      // Recoverable sessions stay in the subject's index, so that revoking the subject reaches
      // them.
      await world.revokeSubject();
      expect(await world.outcome(sessions[5] ?? expect.fail("no session"))).toBe("revoked");
    });
  });
  describeLargeLimit(test);
  describeStopped(test);
}

/** Tests a session limit that is larger than one step can read or revoke. */
function describeLargeLimit(test: ContractCase): void {
  describe("at a session limit larger than one store step", () => {
    test("at a large session limit, EVICT_ALL revokes every session and reports each id", async (world) => {
      const sessions = await createMany(world, UNLIMITED, SOME);

      const created = await createLimited(world, "evict-all", { max: SOME, eventId: "all" });
      const { events, ended } = await endings(world);

      expect(indexRanges(sessions, created.evicted)).toBe(`0-${SOME - 1}`);
      expect(created.surplus).toBe(0);
      expect(ended).toEqual(created.evicted);
      expect(new Set(events.map(({ eventId }) => eventId)).size).toBe(SOME);
      expect(await liveOf(world)).toEqual([created.sessionId]);
    });

    test("at a large session limit, EVICT_LEAST_RECENTLY_USED evicts the one idle session", async (world) => {
      const sessions = await createMany(world, UNLIMITED, SOME);
      const unused = SOME - 5;
      await world.setTime(120_000);
      for (const session of sessions.toSpliced(unused, 1)) await world.touch(session);

      const created = await createLimited(world, "evict-least-recently-used", { max: SOME });

      expect(indexRanges(sessions, created.evicted)).toBe(String(unused));
    });

    for (const limitAction of ["deny", "evict-oldest"] as const) {
      test(`${limitAction} does not count an expired session that is listed after many active ones`, async (world) => {
        const sessions = await createMany(world, UNLIMITED, SOME);
        await world.create({ policy: { ...UNLIMITED, idleTimeoutMs: 1_000 } });
        await world.setTime(60_000);

        const created = await createLimited(world, limitAction, { max: SOME + 1 });

        expect(created.evicted).toEqual([]);
        expect(indexRanges([...sessions, created], await liveOf(world))).toBe(`0-${SOME}`);
        const policy = { maxSessionsPerSubject: SOME + 1, limitAction: "deny" } as const;
        expect(await world.tryCreate({ policy })).toMatchObject({ liveSessions: SOME + 1 });
      });
    }

    test("20 concurrent logins at a large session limit leave exactly the limit active", async (world) => {
      await createMany(world, UNLIMITED, SOME);

      await Promise.all(
        Array.from({ length: 20 }, () => createLimited(world, "evict-oldest", { max: SOME })),
      );

      expect(await liveOf(world)).toHaveLength(SOME);
      expect((await endings(world)).ended).toHaveLength(20);
    });
  });
}

/** Tests a creation that is interrupted between its eviction steps (R5). */
function describeStopped(test: ContractCase): void {
  for (const [limitAction, max, left] of [
    ["evict-oldest", 3, 3],
    ["evict-all", SOME, 1],
  ] as const) {
    describe(`a creation under ${limitAction} that is interrupted between eviction steps`, () => {
      const policy = { maxSessionsPerSubject: max, limitAction };

      test("a creation cancelled after some evictions has an unknown outcome, and a retry completes it", async (world) => {
        await createMany(world, UNLIMITED, SOME);
        const login = { request: request("login"), policy };

        await expect(
          createAwaited(
            world,
            login,
            afterSteps(4, () => false),
          ),
        ).rejects.toMatchObject({ applied: "unknown" });
        const between = await liveOf(world);
        await world.create(login);

        expect(between.length).toBeLessThan(SOME);
        expect(between.length).toBeGreaterThan(SOME / 2);
        expect(await liveOf(world)).toHaveLength(left);
      });

      test("a creation has an unknown outcome if the store is closed after some evictions", async (world) => {
        await createMany(world, UNLIMITED, SOME);
        const isAwaited = afterSteps(4, () => {
          world.store.close().catch(() => undefined);
          return true;
        });

        await expect(createAwaited(world, { policy }, isAwaited)).rejects.toMatchObject({
          applied: "unknown",
        });
      });
    });
  }

  test("a creation cancelled after only cleaning up expired sessions is reported as not applied", async (world) => {
    await createMany(world, { ...UNLIMITED, idleTimeoutMs: 1_000 }, SOME);
    await world.setTime(60_000);

    const stopped = createAwaited(world, { policy: { maxSessionsPerSubject: 3 } }, () => false);

    await expect(stopped).rejects.toMatchObject({ applied: "no" });
  });

  test("a creation that evicts sessions and then hits the tenant cap has an unknown outcome", async (world) => {
    await createMany(world, UNLIMITED, SOME);
    for (let count = 0; count < 20; count += 1)
      await world.create({ subject: "bob", policy: UNLIMITED });
    const login = { tenantSessionsMax: 16, policy: { maxSessionsPerSubject: 3 } };

    await expect(world.tryCreate(login)).rejects.toMatchObject({ applied: "unknown" });
    expect(await world.tryCreate(login)).toEqual({ kind: "tenant-full" });
  });
}

async function createAwaited(
  world: World,
  overrides: Parameters<World["createCommand"]>[0],
  isAwaited: () => boolean,
) {
  return await world.store.sessions.create(world.createCommand(overrides), isAwaited);
}

/** Returns a callback that yields true until its `steps`-th call, and `answer()` from then on. */
function afterSteps(steps: number, answer: () => boolean): () => boolean {
  let stepCount = 0;
  return () => {
    stepCount += 1;
    return stepCount < steps || answer();
  };
}

/** Creates many sessions for the test subject and returns them oldest first. */
async function createMany(
  world: World,
  policy: object = UNLIMITED,
  count = MANY,
): Promise<readonly SessionCredential[]> {
  const sessions: SessionCredential[] = [];
  for (let instant = 0; instant < INSTANTS; instant += 1) {
    await world.setTime(instant * 1_000);
    const created = await Promise.all(
      Array.from({ length: count / INSTANTS }, () => world.create({ policy })),
    );
    sessions.push(...created.toSorted((a, b) => (a.sessionId < b.sessionId ? -1 : 1)));
  }
  await world.setTime(INSTANTS * 1_000);
  return sessions;
}

async function createLimited(
  world: World,
  limitAction: LimitAction,
  { max = 3, ...overrides }: Parameters<World["tryCreate"]>[0] & { readonly max?: number } = {},
) {
  const policy = { maxSessionsPerSubject: max, limitAction };
  return mustBe(await world.tryCreate({ ...overrides, policy }), "created");
}

/** Returns the events since the test began, and the ids of the sessions they revoked. */
async function endings(world: World) {
  const events = await world.events();
  const ended = events.map(({ target }) => (target.kind === "session" ? target.sessionId : ""));
  return { events, ended };
}

async function liveOf(world: World): Promise<readonly string[]> {
  const live: string[] = [];
  let after;
  do {
    const query = { tenantId: TENANT, subject: SUBJECT, limit: 500, after };
    const page = await world.store.sessions.list(query);
    live.push(...sessionIds(page.records));
    after = page.next;
  } while (after !== undefined);
  return live;
}

/**
 * Formats the indexes of `ids` in `sessions` as ranges such as "0-3 7", because a diff of 1,200 ids
 * is unreadable.
 */
function indexRanges(sessions: readonly { readonly sessionId: string }[], ids: readonly string[]) {
  const known = new Map(sessions.map(({ sessionId }, index) => [sessionId, index]));
  const ranges: [first: number, last: number][] = [];
  for (const id of ids) {
    const index = known.get(id) ?? -1;
    const range = ranges.at(-1);
    if (range?.[1] === index - 1) range[1] = index;
    else ranges.push([index, index]);
  }
  return ranges.map(([first, last]) => (first === last ? first : `${first}-${last}`)).join(" ");
}
