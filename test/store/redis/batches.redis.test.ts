// Redis only: the writes of one event loop turn share a script call, and must not affect each other.

import { keyDigest } from "#server/session/partition.ts";
import { mintSessionId } from "#server/session/token.ts";
import { SESSIONS_PER_STEP } from "#server/store/steps.ts";
import * as fc from "fast-check";
import type { Redis } from "ioredis";
import { describe, expect, it } from "vitest";

import { deployment } from "../../kit/deployment/vitest.ts";
import { repetitions } from "../../kit/random/scale.ts";
import { type HarnessOptions, type RedisHarness, scanKeys } from "../../kit/redis/harness.ts";
import { eventually } from "../../kit/time/eventually.ts";
import { AUDIT, readTrail } from "../contract/audit-helpers.ts";
import {
  cause,
  freshDigest,
  PARTITION,
  request,
  START_MS,
  SUBJECT,
  TENANT,
  type World,
} from "../contract/world.ts";
import { joinWorld, openWorld } from "./fixtures.ts";

const UNLIMITED = { policy: { maxSessionsPerSubject: 0 } };

/** Starts a store that lists the scripts that it has run. */
async function openMetered(url?: string, options?: HarnessOptions) {
  const scripts: string[] = [];
  const fixture = await openWorld(url, { ...options, meter: (name) => scripts.push(name) });
  return { ...fixture, calls: (name: string) => scripts.filter((each) => each === name).length };
}

/** Returns the kind of each result, or the name of its error and whether it may have been applied. */
async function outcomesOf(calls: readonly Promise<{ readonly kind: string }>[]): Promise<string[]> {
  return (await Promise.allSettled(calls)).map((result) => {
    if (result.status === "fulfilled") return result.value.kind;
    const { name, applied = "no" } = result.reason as Error & { applied?: string };
    return `${name}, applied: ${applied}`;
  });
}

function times<Result>(count: number, make: (index: number) => Result): Result[] {
  return Array.from({ length: count }, (_, index) => make(index));
}

it("ends each script after 1 MiB of sessions, and leaves none of them out", async () => {
  const { world, calls } = await openMetered();
  const { store } = world;
  const archive = { partition: PARTITION, exporter: "a", claimMs: 1, limit: 100, waitingMax: 100 };
  await store.exportArchive({ ...archive, written: undefined });
  const large = { ...UNLIMITED, data: Buffer.alloc(65_536) };
  const all = await Promise.all(times(32, () => world.create(large)));

  // An audience takes the slow path.
  for (const audienceClientIds of [[], ["web"]]) {
    const replies = await Promise.all(
      all.map((each) => world.validate(each, { audienceClientIds })),
    );
    expect(replies.map(({ outcome }) => outcome)).toEqual(times(32, () => "valid"));
  }
  const touches = all.map((each) => ({ ...each, idleForMs: 0 }));
  expect(await store.sessions.touch(PARTITION, touches)).toMatchObject(
    times(32, () => ({ outcome: "valid" })),
  );
  const page = await store.sessions.list({
    tenantId: TENANT,
    subject: SUBJECT,
    limit: 64,
    after: undefined,
  });
  await Promise.all(all.map((each) => world.revoke(each)));
  const first = await store.exportArchive({ ...archive, written: undefined });
  const second = await store.exportArchive({ ...archive, written: first });

  expect([page, first, second].map((each) => each?.records.length)).toEqual([32, 16, 16]);
  expect(
    ["validate_session", "touch_sessions", "list_sessions", "revoke_session"].map(calls),
  ).toEqual([4, 2, 2, 2]);
});

describe("a batch", () => {
  it("gives each update its own result", async () => {
    const { world, calls } = await openMetered();
    const [live, stale, ended] = [await world.create(), await world.create(), await world.create()];
    await world.revoke(ended);

    const outcomes = await outcomesOf([
      world.update(stale, { expectedVersion: 7 }),
      world.update(ended),
      world.update({ sessionId: mintSessionId(PARTITION) }),
      world.update(live, { precondition: { tenantIds: ["globex"] } }),
      world.update(live),
    ]);

    expect(outcomes).toEqual(["version-conflict", "not-live", "not-found", "not-found", "updated"]);
    expect(calls("update_session")).toBe(1);
  });

  it("applies only the first of two updates of one version", async () => {
    const { world } = await openWorld();
    const session = await world.create();

    const outcomes = await outcomesOf(
      ["first", "second"].map((text) => world.update(session, { data: Buffer.from(text) })),
    );

    expect(outcomes).toEqual(["updated", "version-conflict"]);
    expect(await world.store.sessions.read(session.sessionId)).toMatchObject({
      version: 2,
      data: Buffer.from("first"),
    });
  });

  it("applies an idempotency key once, and refuses it for other arguments", async () => {
    const { world } = await openWorld();
    const audited = { request: request("login"), audit: AUDIT };

    const [first, retry, other] = await Promise.all([
      world.create(audited),
      world.create(audited),
      world.tryCreate({ request: request("login", "other") }),
    ]);
    const revocations = await Promise.all(
      times(2, () => world.revoke(first, { request: request("logout"), audit: AUDIT })),
    );

    expect(retry.sessionId).toBe(first.sessionId);
    expect(other.kind).toBe("request-id-reused");
    expect(revocations[1]).toEqual(revocations[0]);
    expect(await world.events()).toHaveLength(1);
    expect(await readTrail(world)).toHaveLength(2);
  });

  it("confines the error of a corrupt record to its item", async () => {
    const { world, harness } = await openWorld();
    const [before, bad, after] = [await world.create(), await world.create(), await world.create()];
    await harness.redis.hset(harness.keys.session(PARTITION, bad.sessionId), "issued", "x");

    const outcomes = await outcomesOf([before, bad, after].map((each) => world.revoke(each)));

    expect(outcomes).toEqual(["revoked", "StoreUnavailableError, applied: unknown", "revoked"]);
    expect((await world.events()).map(({ revision }) => revision.sequence)).toEqual([1, 2]);
  });

  it("confines the error of a command that Redis cannot decode to its item", async () => {
    const { world } = await openWorld();

    const outcomes = await outcomesOf([world.tryCreate({ subject: "\ud800" }), world.tryCreate()]);

    expect(outcomes).toEqual(["StoreUnavailableError, applied: unknown", "created"]);
  });

  it("applies a subject's cutoff only to that subject's session", async () => {
    const { world, harness } = await openWorld();
    const [alice, bob] = [await world.create(), await world.create({ subject: "bob" })];
    const { generation } = await world.head();
    // A cutoff whose sessions the sweep has not reached yet.
    const cutoff = `${generation}-1 - ${START_MS} admin admin - `;
    await harness.redis.hset(
      harness.keys.head(PARTITION),
      `cut:s:${keyDigest(TENANT, "bob")}`,
      cutoff,
    );

    const outcomes = await outcomesOf([world.update(alice), world.update(bob)]);

    expect(outcomes).toEqual(["updated", "not-live"]);
  });

  it("applies a client's cutoff only to that client's session", async () => {
    const { world, harness } = await openWorld();
    const [web, app] = [await world.create(), await world.create({ clientId: "app" })];
    const { generation } = await world.head();
    const cutoff = `${generation}-1 - ${START_MS} admin admin - `;
    await harness.redis.hset(
      harness.keys.head(PARTITION),
      `cut:c:${keyDigest(TENANT, "app")}`,
      cutoff,
    );

    const outcomes = await outcomesOf([world.update(web), world.update(app)]);

    expect(outcomes).toEqual(["updated", "not-live"]);
  });

  it("refuses new sessions in a nearly full Redis, but serves a retry and revocations", async () => {
    const { world, harness } = await openWorld((await deployment.startRedis()).url);
    const sessions = [await world.create({ request: request("login") }), await world.create()];
    await harness.redis.setrange("ballast", 64 * 2 ** 20, "end");
    const used = Number(/used_memory:(\d+)/.exec(await harness.redis.info("memory"))?.[1]);
    await harness.redis.config("SET", "maxmemory", String(Math.round(used / 0.9)));

    const creations = await outcomesOf([
      world.tryCreate(),
      world.tryCreate({ request: request("login") }),
      world.tryCreate(),
    ]);
    await harness.redis.config("SET", "maxmemory", "1");
    const updates = await outcomesOf(sessions.map((each) => world.update(each)));
    const revocations = await outcomesOf(sessions.map((each) => world.revoke(each)));

    const full = "StoreFullError, applied: no";
    expect(creations).toEqual([full, "created", full]);
    expect(updates).toEqual([full, full]);
    expect(revocations).toEqual(["revoked", "revoked"]);
  });

  it("is not resent if its reply is lost, and each retry takes effect once", async () => {
    const server = await deployment.startRedis();
    const proxy = await deployment.startProxy(server);
    const { world, harness } = await openWorld(proxy.redisUrl, { adminUrl: server.url });
    const direct = await joinWorld(server.url, { namespace: harness.namespace });
    await world.create({ ...UNLIMITED, audit: AUDIT });
    function createAll() {
      return times(3, (index) =>
        world.tryCreate({ ...UNLIMITED, request: request(`login ${index}`), audit: AUDIT }),
      );
    }

    proxy.stall("server-to-client");
    const lost = outcomesOf(createAll());
    await eventually(async () => (await readTrail(direct.world)).length === 4);
    proxy.resetAll();
    proxy.heal();

    expect(await lost).toEqual(times(3, () => "StoreUnavailableError, applied: unknown"));
    await eventually(async () => await world.state({ sessionId: mintSessionId(PARTITION) }));
    expect(await outcomesOf(createAll())).toEqual(times(3, () => "created"));
    expect(await readTrail(direct.world)).toHaveLength(4);
  });
});

describe("the size of a batch", () => {
  it("is limited in items", async () => {
    const { world, calls } = await openMetered();

    await Promise.all(times(2 * SESSIONS_PER_STEP + 1, () => world.create(UNLIMITED)));

    expect(calls("create_session")).toBe(3);
  });

  it("is limited in bytes", async () => {
    const { world, calls } = await openMetered();

    await Promise.all(times(4, () => world.create({ data: Buffer.alloc(128 * 1_024) })));

    expect(calls("create_session")).toBe(2);
  });

  it("is limited in work, and the items that did not start run once afterwards", async () => {
    const { world, calls } = await openMetered();
    const limited = { policy: { maxSessionsPerSubject: 100 }, audit: AUDIT };

    // Each creation reads the sessions that the earlier ones have created.
    await Promise.all(times(12, () => world.create(limited)));

    expect(calls("create_session")).toBeGreaterThan(1);
    expect(await readTrail(world)).toHaveLength(12);
  });

  it("stays above one for the items that did not start", async () => {
    const { world, calls } = await openMetered();
    const subjects = times(32, (index) => ({
      subject: `user-${index}`,
      policy: { maxSessionsPerSubject: 1 },
    }));
    await Promise.all(subjects.map((subject) => world.create(subject)));
    const before = calls("create_session");

    await Promise.all(subjects.map((subject) => world.create(subject)));

    expect(calls("create_session") - before).toBeLessThanOrEqual(8);
  });
});

describe("batched writes", () => {
  const SESSIONS = 8;
  const write = fc.record({
    session: fc.nat(SESSIONS - 1),
    subject: fc.constantFrom("", "alice", "bob"),
    tenantId: fc.constantFrom("acme", "acme", "globex"),
    caller: fc.constantFrom("shop", "shop", "admin"),
    key: fc.nat(11),
    version: fc.constantFrom(1, 1, 2),
    flag: fc.boolean(),
  });
  type Write = typeof write extends fc.Arbitrary<infer Value> ? Value : never;
  const phases = fc.array(
    fc.tuple(
      fc.constantFrom("create", "update", "revoke"),
      fc.array(write, { minLength: 2, maxLength: 10 }),
    ),
    { minLength: 4, maxLength: 8 },
  );
  const ids = times(SESSIONS, () => mintSessionId(PARTITION));
  const tokenDigest = freshDigest();

  function apply(world: World, kind: string, each: Write): Promise<unknown> {
    const { subject, tenantId, flag } = each;
    const session = { sessionId: ids[each.session] ?? "" };
    const common = {
      request: request(`${kind} ${each.key}`),
      eventId: `${kind}${each.key}`,
      audit: { ...AUDIT, caller: each.caller },
    };
    if (kind === "revoke") return world.revoke(session, { ...common, cause: cause() });
    if (kind === "update") {
      const change = { expectedVersion: each.version, invalidateCaches: flag, historyVersions: 1 };
      return world.update(session, { ...common, ...change });
    }
    const policy = {
      maxSessionsPerSubject: 2,
      limitAction: flag ? "evict-oldest" : "deny",
    } as const;
    return world.tryCreate({
      ...common,
      ...session,
      subject,
      tenantId,
      tokenDigest,
      nonce: "n",
      policy,
    });
  }

  async function readKey(redis: Redis, key: string): Promise<unknown> {
    const type = await redis.type(key);
    if (type === "hash") return await redis.hgetall(key);
    if (type === "zset") return await redis.zrange(key, 0, -1, "WITHSCORES");
    if (type === "list") return await redis.lrange(key, 0, -1);
    if (type === "stream") return await redis.xrange(key, "-", "+");
    return key.endsWith(":u") ? await redis.pfcount(key) : await redis.get(key);
  }

  async function storedBy({ redis, keys }: RedisHarness): Promise<Record<string, unknown>> {
    const prefix = keys.head(PARTITION).slice(0, -"head".length);
    await redis.hdel(keys.head(PARTITION), "opened", "deployment");
    const stored: Record<string, unknown> = {};
    for (const key of await scanKeys(redis, prefix)) {
      stored[key.slice(prefix.length)] = await readKey(redis, key);
    }
    return stored;
  }

  /** Starts a store with a fixed generation, and a short audit trail that soon displaces entries. */
  async function openTwin(url: string) {
    const { world, harness } = await openWorld(url, { auditLength: 6 });
    await harness.redis.hset(harness.keys.head(PARTITION), "gen", START_MS * 1_000);
    await world.head();
    return { world, harness };
  }

  it("return and store the same as the same writes one by one", async () => {
    const { url } = await deployment.startRedis();
    await fc.assert(
      fc.property(phases, async (generated) => {
        const [batched, single] = [await openTwin(url), await openTwin(url)];
        for (const [kind, writes] of generated) {
          const expected = [];
          for (const each of writes)
            expected.push(await apply(single.world, kind, each).catch(String));
          const results = await Promise.all(
            writes.map((each) => apply(batched.world, kind, each).catch(String)),
          );
          expect(results).toEqual(expected);
        }
        expect(await storedBy(batched.harness)).toEqual(await storedBy(single.harness));
      }),
      { numRuns: repetitions(60) },
    );
  });
});
