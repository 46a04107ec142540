// Redis only: the store replays the log events that a failover loses (D2).

import type { RevokeScopeResult } from "#server/store/commands/revoke-sessions.ts";
import type { RedisStoreOptions } from "#server/store/redis/redis-store.ts";
import { describe, expect, it } from "vitest";

import { freshNamespace } from "../../kit/deployment/deployment.ts";
import { deployment } from "../../kit/deployment/vitest.ts";
import { REVOCATIONS } from "../../kit/network/resp.ts";
import type { HarnessOptions } from "../../kit/redis/harness.ts";
import { dumpKeys, rollBackTo } from "../../kit/redis/snapshots.ts";
import { eventually } from "../../kit/time/eventually.ts";
import {
  cause,
  freshDigest,
  mustBe,
  PARTITION,
  type SessionCredential,
  SUBJECT,
  TENANT,
  type World,
} from "../contract/world.ts";
import { joinWorld } from "./fixtures.ts";

interface DataLocation {
  readonly url: string;
  readonly namespace: string;
}

/** A primary and one Redis replica, behind an endpoint that points to the primary. */
interface Pair extends DataLocation {
  /** Detaches the replica, so that `promote` loses all later writes. */
  readonly cutOff: () => Promise<void>;
  /** Kills the primary, and points the endpoint to the replica. */
  readonly promote: () => Promise<void>;
}

async function startPair(): Promise<Pair> {
  const primary = await deployment.startRedis();
  const replica = await deployment.startRedis({ replicaOf: primary });
  const endpoint = await deployment.startProxy(primary);
  return {
    url: endpoint.redisUrl,
    namespace: freshNamespace(),
    cutOff: async () => {
      // WAIT covers only the writes up to this connection's last one.
      await primary.admin.set("marker", "");
      await primary.admin.wait(1, 0);
      await replica.admin.replicaof("NO", "ONE");
    },
    promote: async () => {
      await primary.kill();
      endpoint.redirect(replica.port);
    },
  };
}

async function startInstance(data: DataLocation, options: HarnessOptions = {}) {
  return { ...(await joinWorld(data.url, { namespace: data.namespace, ...options })), data };
}

/** The first response from the promoted Redis. The store's two connections reconnect separately. */
async function firstResult<Result>(call: () => Promise<Result>): Promise<Result> {
  return await eventually(async () => await call().catch(() => undefined), { intervalMs: 5 });
}

async function startAlone(options: Partial<RedisStoreOptions> = {}) {
  const { url } = await deployment.startRedis();
  return await startInstance({ url, namespace: freshNamespace() }, options);
}

const RECOVERABLE = { idleTimeoutMs: 60_000, recoveryWindowMs: 3_600_000 };

interface Recoverable extends SessionCredential {
  readonly recoveryDigest: string;
}

/** Recovers an idle-expired session; a refusal fails the test. */
async function recover(
  world: World,
  { sessionId, recoveryDigest }: Recoverable,
): Promise<SessionCredential> {
  const recovers = { sessionId, recoveryDigest };
  return mustBe(await world.tryCreate({ policy: RECOVERABLE, recovers }), "created");
}

async function revokeOthers(world: World, exceptSessionId: string): Promise<RevokeScopeResult> {
  return await world.revokeSubject({ exceptSessionId });
}

describe("a revocation that a promoted Redis lacks", () => {
  it("is replayed before the first response", async () => {
    const pair = await startPair();
    const { harness, world } = await startInstance(pair);
    const session = await world.create();
    const other = await world.create();
    await pair.cutOff();
    await world.revoke(session);

    await pair.promote();

    expect(await firstResult(() => world.outcome(session))).toBe("revoked");
    expect(await world.outcome(other)).toBe("valid");
    expect(harness.store.health()).toMatchObject({ eventsLost: 1, eventsReplayed: 1 });
    expect((await firstResult(() => world.head())).sequence).toBe(1);
  });

  it("is replayed by an instance that started later and read it", async () => {
    const pair = await startPair();
    const first = await startInstance(pair);
    const session = await first.world.create();
    await pair.cutOff();
    await first.world.revoke(session);
    const second = await startInstance(pair);
    await eventually(() => second.harness.store.health().outstanding === 0);
    await first.harness.store.close();

    await pair.promote();

    expect(await firstResult(() => second.world.outcome(session))).toBe("revoked");
  });

  it("is replayed by an instance that only read it", async () => {
    const { harness, world, data } = await startAlone();
    const reader = await startInstance(data);
    const session = await world.create();
    const older = await dumpKeys(harness.redis, harness.namespace);
    await world.revoke(session);
    await reader.world.events();
    await harness.store.close();

    await rollBackTo(reader.harness, older);

    expect(await reader.world.outcome(session)).toBe("revoked");
  });

  it.each([
    ["a session", async (world: World, session: SessionCredential) => await world.revoke(session)],
    [
      "a subject",
      async (world: World) =>
        await world.revokeSubject({ request: { key: "a-request", argumentsDigest: "" } }),
    ],
  ])("of %s is replayed by an instance that only confirmed it", async (_name, revoke) => {
    const { harness, world, data } = await startAlone();
    const other = await startInstance(data);
    const session = await world.create();
    const older = await dumpKeys(harness.redis, harness.namespace);
    await revoke(world, session);
    await revoke(other.world, session);
    await harness.store.close();

    await rollBackTo(other.harness, older);

    expect(await other.world.outcome(session)).toBe("revoked");
  });

  it("blocks the calls connection while the revocations connection replays it", async () => {
    const { harness, world } = await startAlone();
    const sessions = [];
    for (let index = 0; index < 200; index += 1) {
      sessions.push(await world.create({ policy: { maxSessionsPerSubject: 0 } }));
    }
    const older = await dumpKeys(harness.redis, harness.namespace);
    // The replay checks the first session last.
    for (const session of sessions) await world.revoke(session);
    const { generation } = await world.head();
    await rollBackTo(harness, older);

    const opening = world.head();
    const head = harness.keys.head(PARTITION);
    await eventually(async () => Number(await harness.redis.hget(head, "gen")) > generation, {
      intervalMs: 1,
    });

    expect(await world.outcome(sessions[0] ?? expect.fail())).toBe("revoked");
    await opening;
  });

  it("is replayed if its reply arrived after its caller's timeout", async () => {
    const { url, port } = await deployment.startRedis();
    const proxy = await deployment.startProxy({ port });
    const data = { url: proxy.redisUrl, namespace: freshNamespace() };
    const { harness, world } = await startInstance(data, {
      commandTimeoutMs: 1_000,
      adminUrl: url,
    });
    const session = await world.create();
    const older = await dumpKeys(harness.redis, harness.namespace);

    proxy.stall("server-to-client", REVOCATIONS);
    await expect(world.revoke(session)).rejects.toMatchObject({ applied: "unknown" });
    proxy.heal();
    await eventually(() => harness.store.health().outstanding === 0);
    await rollBackTo(harness, older);

    expect(await world.outcome(session)).toBe("revoked");
  });

  it("is not replayed if nothing was lost", async () => {
    const pair = await startPair();
    const { harness, world } = await startInstance(pair);
    const session = await world.create();
    const login = await world.rotate(session, "login");
    await world.revoke(await world.create());
    await pair.cutOff();

    await pair.promote();

    expect(await firstResult(() => world.outcome(login))).toBe("valid");
    expect(harness.store.health()).toMatchObject({ eventsLost: 0, eventsReplayed: 0 });
    expect((await firstResult(() => world.head())).sequence).toBe(0);
  });
});

describe("an event that a generation lost", () => {
  it("keeps its id, its reason and its audit entry", async () => {
    const { harness, world } = await startAlone();
    const session = await world.create();
    const older = await dumpKeys(harness.redis, harness.namespace);
    await world.revoke(session, { eventId: "a-revocation", cause: cause("account-disabled") });

    await rollBackTo(harness, older);

    expect(await world.validate(session)).toMatchObject({
      outcome: "revoked",
      end: { reason: "account-disabled", initiatingEntity: "admin" },
    });
    const { through, events } = await harness.store.log.pull(
      PARTITION,
      { ...(await world.head()), sequence: 0 },
      10,
    );
    expect(through.sequence).toBe(1);
    expect(events).toMatchObject([{ eventId: "a-revocation", reason: "account-disabled" }]);
    const trail = await world.store.audit.read({
      partition: PARTITION,
      stream: "audit",
      before: undefined,
      limit: 10,
    });
    expect(trail.entries).toMatchObject([{ eventId: "a-revocation", method: "reassertion" }]);
  });

  it("is detected by a call as well as by a pull, and the call succeeds", async () => {
    const { harness, world } = await startAlone();
    const session = await world.create();
    const older = await dumpKeys(harness.redis, harness.namespace);
    await world.revoke(session);

    await rollBackTo(harness, older);
    const [answer, revoked] = await Promise.all([world.outcome(session), world.revokeSubject()]);

    expect(answer).toBe("revoked");
    expect(revoked.kind).toBe("revoked");
  });

  it.each([
    [
      "a subject",
      { kind: "subject", tenantId: TENANT, subject: SUBJECT, exceptSessionId: undefined },
    ],
    ["a tenant", { kind: "tenant", tenantId: TENANT, clientId: "", createdBeforeMs: undefined }],
    ["a client", { kind: "tenant", tenantId: TENANT, clientId: "web", createdBeforeMs: undefined }],
    [
      "sessions created before",
      { kind: "tenant", tenantId: TENANT, clientId: "", createdBeforeMs: Date.now() + 60_000 },
    ],
    ["every tenant", { kind: "all" }],
  ] as const)("revokes the same sessions again, but no later login: %s", async (_name, scope) => {
    const { harness, world } = await startAlone();
    const session = await world.create();
    const older = await dumpKeys(harness.redis, harness.namespace);
    await world.revokeScope(scope);
    const lost = await world.head();

    await rollBackTo(harness, older);
    await world.head();
    const later = await world.create();

    expect(await world.outcome(session)).toBe("revoked");
    expect(await world.outcome(later)).toBe("valid");
    const [event] = await world.events({ ...(await world.head()), sequence: 0 });
    expect(event?.cutoff).toEqual(
      scope.kind === "tenant" && scope.createdBeforeMs !== undefined ? undefined : lost,
    );
  });

  it("revokes no login at the instance that opened the new generation", async () => {
    const { harness, world, data } = await startAlone();
    const session = await world.create();
    const older = await dumpKeys(harness.redis, harness.namespace);
    await world.revokeSubject();
    await rollBackTo(harness, older);
    const other = await startInstance(data, { rememberForMs: 0 });
    await harness.redis.hset(harness.keys.head(PARTITION), "rid", "another");
    const login = await other.world.create();

    expect(await world.outcome(session)).toBe("revoked");
    expect(await world.outcome(login)).toBe("valid");
  });

  it("exempts the session that it exempted before", async () => {
    const { harness, world } = await startAlone();
    const [kept, ended] = [await world.create(), await world.create()];
    const older = await dumpKeys(harness.redis, harness.namespace);
    await world.revokeSubject({ exceptSessionId: kept.sessionId });

    await rollBackTo(harness, older);

    expect(await world.outcome(kept)).toBe("valid");
    expect(await world.outcome(ended)).toBe("revoked");
  });

  it.each([
    ["the subject", async (world: World, except: string) => await revokeOthers(world, except)],
    ["the tenant", async (world: World) => await world.revokeTenant()],
  ])(
    "revokes with %s a session that an unaware instance has exempted since",
    async (_name, revoke) => {
      const { harness, world, data } = await startAlone();
      const [owner, thief] = [await world.create(), await world.create()];
      const older = await dumpKeys(harness.redis, harness.namespace);
      await revoke(world, owner.sessionId);
      await rollBackTo(harness, older);
      const other = await startInstance(data, { rememberForMs: 0 });
      await harness.redis.hset(harness.keys.head(PARTITION), "rid", "another");
      await revokeOthers(other.world, thief.sessionId);
      const login = await other.world.create();

      expect(await world.outcome(thief)).toBe("revoked");
      expect(await world.outcome(login)).toBe("valid");
    },
  );

  it.each([
    [
      "the session",
      async (world: World, session: SessionCredential) => await world.revoke(session),
      "revoked",
    ],
    ["its subject", async (world: World) => await world.revokeSubject(), "revoked"],
    ["its tenant", async (world: World) => await world.revokeTenant(), "revoked"],
    // The first recovery is lost with its generation, so only one session remains.
    [
      "nothing, but recovered the session,",
      async (world: World, session: Recoverable) => await recover(world, session),
      "valid",
    ],
  ])(
    "that revoked %s is replayed against a session that an unaware instance has recovered since",
    async (_name, change, outcome) => {
      const { harness, world, data } = await startAlone();
      await world.setTime(0);
      const recoveryDigest = freshDigest();
      const created = await world.create({ policy: RECOVERABLE, recoveryDigest });
      const session = { ...created, recoveryDigest };
      await world.setTime(RECOVERABLE.idleTimeoutMs);
      const older = await dumpKeys(harness.redis, harness.namespace);
      await change(world, session);
      await rollBackTo(harness, older);
      const other = await startInstance(data, { rememberForMs: 0 });
      await harness.redis.hset(harness.keys.head(PARTITION), "rid", "another");
      const recovered = await recover(other.world, session);

      expect(await world.outcome(recovered)).toBe(outcome);
    },
  );

  it("is replayed against a session that a login at an unaware instance has continued since", async () => {
    const { harness, world, data } = await startAlone();
    const [first, second] = [await world.create(), await world.create()];
    const older = await dumpKeys(harness.redis, harness.namespace);
    await world.revoke(first);
    await world.revoke(second);
    await rollBackTo(harness, older);
    const other = await startInstance(data, { rememberForMs: 0 });
    await harness.redis.hset(harness.keys.head(PARTITION), "rid", "another");
    const replaced = { cause: { ...cause("replaced"), initiatingEntity: "user" } } as const;
    mustBe(await other.world.revoke(first, replaced), "revoked");
    mustBe(await other.world.revoke(second, replaced), "revoked");
    const successor = await other.world.create({ continues: first.sessionId });

    expect(await world.outcome(successor)).toBe("revoked");
    expect(await world.tryCreate({ continues: second.sessionId })).toEqual({ kind: "barred" });
  });

  it("revokes a session whose login rotation was lost, because the old token would be valid again", async () => {
    const { harness, world } = await startAlone();
    const [anonymous, periodic] = [await world.create(), await world.create()];
    const older = await dumpKeys(harness.redis, harness.namespace);
    await world.rotate(anonymous, "login", { eventId: "a-login" });
    await world.rotate(periodic, "periodic");

    await rollBackTo(harness, older);

    expect(await world.validate(anonymous)).toMatchObject({
      outcome: "revoked",
      end: { reason: "security-policy", initiatingEntity: "system" },
    });
    expect(await world.outcome(periodic)).toBe("valid");
    // A consumer that deduplicates by event id has already seen the login's id.
    const [event] = await world.events({ ...(await world.head()), sequence: 0 });
    expect(event).toMatchObject({ kind: "revoked", eventId: "a-login.1" });
  });

  it("is replayed once, however many instances remember it", async () => {
    const { harness, world, data } = await startAlone();
    const others = [await startInstance(data), await startInstance(data)];
    const sessions = [await world.create(), await world.create(), await world.create()];
    const older = await dumpKeys(harness.redis, harness.namespace);
    for (const session of sessions) await world.revoke(session);
    for (const other of others) await other.world.events();

    await rollBackTo(harness, older);
    const all = [world, ...others.map((other) => other.world)];
    for (const each of all)
      expect(await each.outcome(sessions[0] ?? expect.fail())).toBe("revoked");

    expect((await world.head()).sequence).toBe(3);
  });

  it("is replayed in any quantity, and again if the replay is lost too", async () => {
    const { harness, world } = await startAlone();
    const sessions = [];
    for (let index = 0; index < 25; index += 1) {
      sessions.push(await world.create({ policy: { maxSessionsPerSubject: 0 } }));
    }
    const older = await dumpKeys(harness.redis, harness.namespace);
    for (const session of sessions) await world.revoke(session);

    for (const total of [25, 50]) {
      await rollBackTo(harness, older);
      for (const session of sessions) expect(await world.outcome(session)).toBe("revoked");
      expect(harness.store.health()).toMatchObject({
        eventsLost: total,
        eventsReplayed: total,
      });
    }
  });

  it("is replayed if two successive primaries each lack an event of the other", async () => {
    const { harness, world, data } = await startAlone();
    const [first, second] = [await world.create(), await world.create()];
    const older = await dumpKeys(harness.redis, harness.namespace);
    await world.revoke(first);
    const newer = await dumpKeys(harness.redis, harness.namespace);
    await rollBackTo(harness, older);
    const other = await startInstance(data, { rememberForMs: 0 });
    await harness.redis.hset(harness.keys.head(PARTITION), "rid", "another");
    await other.world.revoke(second);
    await other.harness.store.close();
    expect(await world.outcome(first)).toBe("revoked");
    await harness.store.log.pull(PARTITION, { ...(await world.head()), sequence: 0 }, 1);

    await rollBackTo(harness, newer);

    expect(await world.outcome(second)).toBe("revoked");
    expect(await world.outcome(first)).toBe("revoked");
  });

  it("counts once if both connections detect the loss", async () => {
    const { harness, world } = await startAlone();
    const session = await world.create();
    const older = await dumpKeys(harness.redis, harness.namespace);
    await world.revoke(session);

    const losses = 5;
    for (let loss = 0; loss < losses; loss += 1) {
      await rollBackTo(harness, older);
      await Promise.all([
        harness.store.log.pull(PARTITION, undefined, 1),
        harness.store.log.pullHistory(PARTITION, undefined, 1),
      ]);
    }

    // This simulates a failover that loses nothing.
    await harness.redis.hset(harness.keys.head(PARTITION), "rid", "another");
    await world.head();

    expect(harness.store.health()).toMatchObject({
      eventsLost: losses,
      eventsReplayed: losses,
    });
  });

  it("is replayed before serving a generation that another instance opened", async () => {
    const { harness, world, data } = await startAlone();
    const session = await world.create();
    const older = await dumpKeys(harness.redis, harness.namespace);
    await world.revoke(session);
    await rollBackTo(harness, older);
    // An unaware instance opens the generation and serves it.
    const other = await startInstance(data, { rememberForMs: 0 });
    await harness.redis.hset(harness.keys.head(PARTITION), "rid", "another");
    await other.world.head();

    expect(await world.outcome(session)).toBe("revoked");
    expect(await other.world.outcome(session)).toBe("revoked");
  });
});
