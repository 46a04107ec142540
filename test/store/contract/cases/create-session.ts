import type { LimitAction } from "#server/session/policy.ts";
import { describe, expect } from "vitest";

import { type ContractCase, mustBe, PARTITION, request, START_MS, type World } from "../world.ts";

/** Tests session creation, including session limits, evictions and idempotent retries. */
export function describeCreate(test: ContractCase): void {
  describe("creating a session", () => {
    test("a new session is valid immediately, at version 1 and with its creation time as every timestamp", async (world) => {
      const created = await world.create({ policy: { absoluteTimeoutMs: 60_000 } });

      expect(created).toMatchObject({ repeated: false, evicted: [] });
      expect(created.record).toMatchObject({
        sessionId: created.sessionId,
        state: "active",
        createdAtMs: START_MS,
        lastSeenAtMs: START_MS,
        updatedAtMs: START_MS,
        absoluteDeadlineMs: START_MS + 60_000,
        version: 1,
        end: undefined,
        nowMs: START_MS,
      });
      expect(created.record.data).toEqual(Buffer.from("facts"));
      expect(await world.outcome(created)).toBe("valid");
    });

    test("a new session is issued at the log's newest revision and appends no event", async (world) => {
      const created = await world.create();

      expect(created.revision).toEqual(world.start);
      expect(created.record.issued).toEqual(world.start);
      expect(await world.events()).toEqual([]);
    });

    test("a new session's data is stored byte for byte", async (world) => {
      const data = Buffer.from(Array.from({ length: 256 }, (_, byte) => byte));

      const created = await world.create({ data });

      expect((await world.store.sessions.read(created.sessionId))?.data).toEqual(data);
    });

    test("anonymous sessions are not listed and are not subject to the session limit", async (world) => {
      const anonymous = await Promise.all(
        Array.from({ length: 5 }, () => world.create({ subject: "" })),
      );
      const page = await world.store.sessions.list({
        tenantId: "acme",
        subject: "",
        limit: 10,
        after: undefined,
      });

      expect(page).toEqual({ records: [], next: undefined });
      for (const session of anonymous) {
        expect(session.evicted).toEqual([]);
        expect(await world.outcome(session)).toBe("valid");
      }
    });
  });
  describeLimits(test);
  describeCreateRetries(test);
  describeClaims(test);
}

/**
 * Two logins from the same anonymous session must not both evict sessions, so the first one takes a
 * claim key that blocks the second.
 */
function describeClaims(test: ContractCase): void {
  const claim = request("login of one anonymous session").key;

  describe("creating a session with a claim key, which deduplicates logins", () => {
    test("a creation is rejected and evicts nothing while an active session holds its claim key", async (world) => {
      const policy = { maxSessionsPerSubject: 1 };
      const first = await world.create({ claim, policy });

      const second = await world.tryCreate({ claim, policy });

      expect(second).toEqual({ kind: "claimed", sessionId: first.sessionId });
      expect(await world.outcome(first)).toBe("valid");
      expect(await world.events()).toEqual([]);
    });

    test("a creation takes over a claim key once the session that held it is revoked", async (world) => {
      const first = await world.create({ claim });
      await world.revoke({ sessionId: first.sessionId });

      const second = await world.create({ claim });

      expect(await world.tryCreate({ claim })).toEqual({
        kind: "claimed",
        sessionId: second.sessionId,
      });
    });

    test("a claim key is free again after all sessions of its holder's subject are revoked", async (world) => {
      await world.create({ claim });
      await world.revokeSubject();

      expect((await world.tryCreate({ claim })).kind).toBe("created");
    });

    test("an idempotent retry returns the first session instead of conflicting with its claim key", async (world) => {
      const record = request("login");
      const first = await world.create({ claim, request: record });

      expect(await world.create({ claim, request: record })).toMatchObject({
        sessionId: first.sessionId,
        repeated: true,
      });
    });

    test("a held claim key does not block creations with another key or with none", async (world) => {
      await world.create({ claim });

      expect((await world.tryCreate()).kind).toBe("created");
      expect((await world.tryCreate({ claim: request("another").key })).kind).toBe("created");
    });
  });
}

async function createSpread(
  world: World,
  limitAction: LimitAction,
): Promise<readonly { readonly sessionId: string; readonly tokenDigest: string }[]> {
  const sessions = [];
  for (const offsetMs of [0, 1_000, 2_000]) {
    await world.setTime(offsetMs);
    sessions.push(await world.create({ policy: { limitAction } }));
  }
  return sessions;
}

function describeLimits(test: ContractCase): void {
  describe("at the session limit", () => {
    test("at the session limit, DENY rejects the creation and reports the number of active sessions", async (world) => {
      const sessions = await createSpread(world, "deny");

      const result = await world.tryCreate({ policy: { limitAction: "deny" } });

      expect(result).toEqual({ kind: "limit-reached", liveSessions: 3 });
      expect(await world.events()).toEqual([]);
      for (const session of sessions) {
        expect(await world.outcome(session)).toBe("valid");
      }
    });

    test("a creation rejected by DENY does not record the expiry of the subject's idle session", async (world) => {
      const policy = { maxSessionsPerSubject: 1, limitAction: "deny" } as const;
      const idle = await world.create({ policy: { ...policy, idleTimeoutMs: 1_000 } });
      await world.setTime(1_000);
      await world.create({ policy: { maxSessionsPerSubject: 0 } });

      expect(await world.tryCreate({ policy })).toEqual({ kind: "limit-reached", liveSessions: 1 });

      // The expiry was not recorded, so revoking the subject still counts and revokes this session.
      expect(mustBe(await world.revokeSubject(), "revoked").countEstimate).toBe(2);
      expect(await world.outcome(idle)).toBe("revoked");
    });

    test("a duplicate session id fails with an error before the session limit is checked", async (world) => {
      const existing = await world.create({ policy: { limitAction: "deny" } });
      for (let count = 0; count < 2; count += 1) await world.create();

      const { sessionId } = existing;
      const attempt = world.tryCreate({ sessionId, policy: { limitAction: "deny" } });

      await expect(attempt).rejects.toMatchObject({ applied: "no" });
    });

    test("under DENY, revoking one session allows exactly one more to be created", async (world) => {
      const [first] = await createSpread(world, "deny");
      await world.revoke({ sessionId: first?.sessionId ?? "" });

      expect((await world.tryCreate({ policy: { limitAction: "deny" } })).kind).toBe("created");
      expect((await world.tryCreate({ policy: { limitAction: "deny" } })).kind).toBe(
        "limit-reached",
      );
    });

    test("EVICT_OLDEST revokes the session that was created first", async (world) => {
      const [oldest, ...others] = await createSpread(world, "evict-oldest");
      await world.touch(oldest ?? expect.fail("no session"));

      const created = await world.create({ policy: { limitAction: "evict-oldest" } });

      expect(created.evicted).toEqual([oldest?.sessionId]);
      for (const session of [...others, created]) {
        expect(await world.outcome(session)).toBe("valid");
      }
    });

    test("EVICT_LEAST_RECENTLY_USED revokes the session that has been idle the longest", async (world) => {
      const [oldest, second] = await createSpread(world, "evict-least-recently-used");
      await world.setTime(120_000);
      await world.touch(oldest ?? expect.fail("no session"));

      const created = await world.create({ policy: { limitAction: "evict-least-recently-used" } });

      expect(created.evicted).toEqual([second?.sessionId]);
    });

    test("EVICT_ALL revokes all of the subject's existing sessions", async (world) => {
      const sessions = await createSpread(world, "evict-all");

      const created = await world.create({ policy: { limitAction: "evict-all" } });

      expect(created.evicted).toEqual(sessions.map(({ sessionId }) => sessionId));
      expect(await world.outcome(created)).toBe("valid");
    });

    test('each evicted session gets its own log event and the reason "limit-exceeded"', async (world) => {
      await createSpread(world, "evict-all");

      const created = await world.create({
        policy: { limitAction: "evict-all" },
        eventId: "eviction",
      });
      const events = await world.events();
      const ended = await world.store.sessions.read(created.evicted[0] ?? "");

      expect(events.map(({ target }) => target)).toEqual(
        created.evicted.map((sessionId) => ({ kind: "session", sessionId })),
      );
      expect(events.map(({ eventId }) => eventId)).toEqual([
        "eviction.1",
        "eviction.2",
        "eviction.3",
      ]);
      expect(events[0]).toMatchObject({
        kind: "revoked",
        reason: "limit-exceeded",
        initiatingEntity: "policy",
        cutoff: undefined,
        trigger: undefined,
      });
      expect(created.revision).toEqual(events[2]?.revision);
      expect(created.record.issued).toEqual(events[2]?.revision);
      expect(ended).toMatchObject({
        state: "revoked",
        end: { reason: "limit-exceeded", initiatingEntity: "policy", atMs: START_MS + 2_000 },
      });
    });

    test("after the session limit is lowered, one creation evicts enough sessions to meet it", async (world) => {
      await createSpread(world, "evict-oldest");

      const created = await world.create({ policy: { maxSessionsPerSubject: 1 } });

      expect(created.evicted).toHaveLength(3);
    });

    test("expired sessions do not count towards the session limit and are not evicted", async (world) => {
      const policy = { idleTimeoutMs: 1_000, limitAction: "deny" } as const;
      for (let count = 0; count < 3; count += 1) {
        await world.create({ policy });
      }
      await world.setTime(1_000);

      expect(await world.create({ policy })).toMatchObject({ evicted: [] });
      expect(await world.events()).toEqual([]);
    });

    test("a session revoked with its subject does not count towards the limit and keeps its reason", async (world) => {
      const revokedByCutoff = await world.create({ policy: { limitAction: "deny" } });
      await world.revokeSubject();
      for (let count = 0; count < 3; count += 1) {
        await world.create({ policy: { limitAction: "deny" } });
      }

      expect((await world.tryCreate({ policy: { limitAction: "deny" } })).kind).toBe(
        "limit-reached",
      );
      expect(await world.validate(revokedByCutoff)).toMatchObject({
        outcome: "revoked",
        end: { reason: "admin" },
      });
    });

    test("a session revoked with its client does not count towards the limit, even behind a live one", async (world) => {
      const policy = { maxSessionsPerSubject: 2 };
      const live = await world.create({ policy, clientId: "web" });
      await world.setTime(1_000);
      await world.create({ policy, clientId: "app" });
      await world.revokeTenant({ clientId: "app" });

      expect(await world.create({ policy })).toMatchObject({ evicted: [] });
      expect(await world.outcome(live)).toBe("valid");
    });

    test("a recoverable expired session does not count towards the limit and is not evicted", async (world) => {
      const policy = {
        idleTimeoutMs: 1_000,
        recoveryWindowMs: 3_600_000,
        maxSessionsPerSubject: 1,
      } as const;
      const idle = await world.create({ policy });
      await world.setTime(1_000);

      const created = await world.create({ policy });

      expect(created.evicted).toEqual([]);
      expect(await world.outcome(idle)).toBe("expired-idle");
      expect(await world.outcome(created)).toBe("valid");
    });

    test("a session limit of 0 means unlimited", async (world) => {
      const sessions = [];
      for (let count = 0; count < 12; count += 1) {
        sessions.push(await world.create({ policy: { maxSessionsPerSubject: 0 } }));
      }

      for (const session of sessions) {
        expect(await world.outcome(session)).toBe("valid");
      }
    });

    test("the session limit applies separately to each subject and tenant", async (world) => {
      await createSpread(world, "deny");

      const policy = { limitAction: "deny" } as const;

      expect((await world.tryCreate({ policy, subject: "bob" })).kind).toBe("created");
      expect((await world.tryCreate({ policy, tenantId: "umbrella" })).kind).toBe("created");
    });

    test("64 concurrent creations under a limit of 3 leave 3 active sessions and evict 61, S-10", async (world) => {
      const created = await Promise.all(Array.from({ length: 64 }, () => world.create()));

      const outcomes = await Promise.all(created.map((session) => world.outcome(session)));
      const ended = (await world.events()).map(({ target }) => JSON.stringify(target));

      expect(outcomes.filter((outcome) => outcome === "valid")).toHaveLength(3);
      expect(outcomes.filter((outcome) => outcome === "revoked")).toHaveLength(61);
      expect(ended).toHaveLength(61);
      expect(new Set(ended).size).toBe(61);
    });
  });
}

function describeCreateRetries(test: ContractCase): void {
  describe("retrying a creation with the same request id", () => {
    test("a retried creation returns the first session and evicts nothing", async (world) => {
      const first = await world.create({ request: request("create") });
      await world.create();
      await world.create();

      const again = await world.create({ request: request("create") });

      expect(again).toMatchObject({
        sessionId: first.sessionId,
        nonce: first.nonce,
        tokenDigest: first.tokenDigest,
        revision: first.revision,
        evicted: [],
        repeated: true,
      });
      expect(await world.events()).toEqual([]);
    });

    test("a retried creation reports the sessions that the first attempt evicted", async (world) => {
      await createSpread(world, "evict-oldest");
      const first = await world.create({ request: request("create") });

      const again = await world.create({ request: request("create") });

      expect(first.evicted).toHaveLength(1);
      expect(again.evicted).toEqual(first.evicted);
      expect(await world.events()).toHaveLength(1);
    });

    test("16 concurrent creations with the same request id create one session", async (world) => {
      const created = await Promise.all(
        Array.from({ length: 16 }, () => world.create({ request: request("create") })),
      );

      expect(new Set(created.map(({ sessionId }) => sessionId)).size).toBe(1);
      expect(created.filter(({ repeated }) => !repeated)).toHaveLength(1);
    });

    test("a creation that reuses a request id with different arguments is rejected", async (world) => {
      await world.create({ request: request("create") });

      const result = await world.tryCreate({ request: request("create", "other arguments") });

      expect(result).toEqual({ kind: "request-id-reused" });
      expect(
        await world.store.sessions.list({
          tenantId: "acme",
          subject: "alice",
          limit: 10,
          after: undefined,
        }),
      ).toMatchObject({ records: [{}] });
    });

    test('a retried creation returns "superseded" if its session has been revoked', async (world) => {
      const first = await world.create({ request: request("create") });
      await world.revoke(first);

      expect(await world.tryCreate({ request: request("create") })).toEqual({
        kind: "superseded",
        sessionId: first.sessionId,
      });
    });

    test('a retried creation returns "superseded" once its token is rotated and past any grace period', async (world) => {
      const first = await world.create({ request: request("create") });
      const second = await world.rotate(first, "periodic");
      const inGrace = await world.tryCreate({ request: request("create") });
      await world.rotate(second, "login");

      expect(inGrace.kind).toBe("created");
      expect((await world.tryCreate({ request: request("create") })).kind).toBe("superseded");
    });

    test("a creation rejected at the session limit can succeed later with the same request id", async (world) => {
      const sessions = await createSpread(world, "deny");
      const attempt = { request: request("create"), policy: { limitAction: "deny" } } as const;
      const refused = await world.tryCreate(attempt);
      await world.revoke(sessions[0] ?? expect.fail("no session"));

      const created = mustBe(await world.tryCreate(attempt), "created");

      expect(refused.kind).toBe("limit-reached");
      expect(created.repeated).toBe(false);
      expect(created.revision.partition).toBe(PARTITION);
    });
  });
}
