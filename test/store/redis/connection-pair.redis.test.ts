// Redis only: a store has one connection for calls and one for revocations. These tests stall or
// break one of them and check the other.

import { createAuthority } from "#server/authority/create-authority.ts";
import { PARTITION_COUNT } from "#server/session/partition.ts";
import { createRedisStore, type RedisStoreOptions } from "#server/store/redis/redis-store.ts";
import { loadScript } from "#server/store/redis/scripts/script-loader.ts";
import { StoreUnavailableError } from "#server/store/store-error.ts";
import type { Redis } from "ioredis";
import { describe, expect, it } from "vitest";

import { failure } from "../../kit/clients/session-api.ts";
import { deployment } from "../../kit/deployment/vitest.ts";
import { CALLS, REVOCATIONS } from "../../kit/network/resp.ts";
import type { RedisHarness } from "../../kit/redis/harness.ts";
import type { RedisServer } from "../../kit/redis/start-redis.ts";
import { eventually } from "../../kit/time/eventually.ts";
import { ManualClock } from "../../kit/time/manual-clock.ts";
import { PARTITION } from "../contract/world.ts";
import { openWorld } from "./fixtures.ts";

/** The command timeout of the tests that wait for a timeout. It is long, for a busy machine. */
const WAIT_MS = 1_000;

async function start(options: Partial<RedisStoreOptions> = {}, server?: RedisServer) {
  server ??= await deployment.startRedis();
  const proxy = await deployment.startProxy(server);
  return { proxy, ...(await openWorld(proxy.redisUrl, { adminUrl: server.url, ...options })) };
}

/** Starts a store on a primary that has a replica, and creates a session. */
async function startReplicated(options: Partial<RedisStoreOptions> = {}) {
  const primary = await deployment.startRedis();
  const successor = await deployment.startRedis({ replicaOf: primary });
  const started = await start(options, primary);
  async function promote(): Promise<void> {
    await successor.untilReplicaOf(primary);
    await successor.admin.replicaof("NO", "ONE");
  }
  return { ...started, primary, successor, promote, session: await started.world.create() };
}

/** Reads every partition, as an authority does all the time. */
async function readAll({ store }: RedisHarness): Promise<void> {
  await Promise.all(
    Array.from({ length: PARTITION_COUNT }, async (_, partition) => {
      await store.log.pull(partition, undefined, 1);
    }),
  );
}

/** Counts the matching commands that Redis has run since CONFIG RESETSTAT. */
async function commandsRun(redis: Redis, name: RegExp): Promise<number> {
  const stats = await redis.info("commandstats");
  const counts = [...stats.matchAll(/cmdstat_(\w+):calls=(\d+)/g)];
  return counts.reduce((sum, [, run = "", count]) => sum + (name.test(run) ? Number(count) : 0), 0);
}

async function scriptsRun(redis: Redis): Promise<number> {
  return await commandsRun(redis, /^eval(sha)?$/);
}

async function failureOf(call: Promise<unknown>): Promise<unknown> {
  return await call.then(
    () => undefined,
    (error: unknown) => error,
  );
}

describe("a stalled connection for calls", () => {
  it("delays no revocation and no pull, S-39", async () => {
    const { proxy, harness, world } = await start();
    const session = await world.create();

    proxy.stall("server-to-client", CALLS);
    const stuck = failureOf(world.validate(session));
    const history = failureOf(world.store.log.pullHistory(PARTITION, world.start, 10));

    expect((await world.revoke(session)).kind).toBe("revoked");
    expect((await world.revokeSubject()).kind).toBe("revoked");
    expect((await world.head()).sequence).toBe(2);
    expect(harness.store.health().outstanding).toBe(2);
    proxy.heal();
    expect(await Promise.all([stuck, history])).toEqual([undefined, undefined]);
  });

  it("counts timed-out calls as outstanding, and fails new calls without sending them", async () => {
    const { proxy, harness, world } = await start({ commandTimeoutMs: WAIT_MS });
    const session = await world.create();
    await harness.redis.config("RESETSTAT");

    proxy.stall("server-to-client", CALLS);
    const late = await Promise.all([1, 2, 3].map(() => failureOf(world.validate(session))));
    const { outstanding } = harness.store.health();
    const refused = await failureOf(world.validate(session));

    for (const error of late) expect(error).toMatchObject({ applied: "unknown" });
    expect(outstanding).toBe(3);
    expect(refused).toMatchObject({ name: "StoreUnavailableError", applied: "no" });
    expect(harness.store.health().outstanding).toBe(3);
    // The three share one script.
    expect(await scriptsRun(harness.redis)).toBe(1);
  });

  it("recovers with the first reply, without needing a new call", async () => {
    const { proxy, harness, world } = await start({ commandTimeoutMs: WAIT_MS });
    const session = await world.create();
    proxy.stall("server-to-client", CALLS);
    await failureOf(world.validate(session));

    proxy.heal();
    await eventually(() => harness.store.health().outstanding === 0);

    expect(await world.outcome(session)).toBe("valid");
  });

  it("is reported as unavailable in every partition, although pulls succeed (S-47)", async () => {
    const clock = new ManualClock();
    const { proxy, harness, world } = await start({ commandTimeoutMs: WAIT_MS, clock });
    const session = await world.create();
    function unserved(): readonly number[] {
      return harness.store.health().unavailableMs;
    }
    await readAll(harness);
    await eventually(() => unserved().every((ms) => ms === 0));

    proxy.stall("server-to-client", CALLS);
    await failureOf(world.validate(session));
    clock.advance(1_000);
    await readAll(harness);
    expect(unserved()).toEqual(Array(PARTITION_COUNT).fill(1_000));

    proxy.heal();
    await eventually(async () => {
      await readAll(harness);
      return unserved().every((ms) => ms === 0);
    });
  });

  it("makes the instance not ready, while Syncs continue", async () => {
    const proxy = await deployment.startProxy(await deployment.startRedis());
    // The kit's launcher would raise store_wait_max, and this test is about the default.
    const authority = deployment.use(
      await createAuthority({
        createStore: (options) =>
          createRedisStore({ ...options, dangerousRedis: true, url: proxy.redisUrl }),
      }),
    );
    const api = deployment.api(authority);
    await eventually(() => authority.isReady);
    const { token } = await eventually(async () => await api.create());

    proxy.stall("server-to-client", CALLS);
    await failure(api.validate(token));
    await eventually(() => !authority.isReady);
    const { heads } = await eventually(async () => await api.sync());
    proxy.heal();
    await eventually(() => authority.isReady);

    expect(heads).toHaveLength(PARTITION_COUNT);
  });
});

describe("a partition", () => {
  it.each([CALLS, REVOCATIONS])(
    "closes on both connections when %s breaks, and pulls reopen it on both",
    async (connection) => {
      const { proxy, harness } = await start();
      await readAll(harness);
      function open(): number {
        return harness.store.health().openPartitions;
      }
      await eventually(() => open() === PARTITION_COUNT);

      proxy.resetAll(connection);
      await eventually(() => open() === 0);
      await eventually(async () => {
        await readAll(harness);
        return open() === PARTITION_COUNT;
      });
    },
  );

  it("is not opened by a pull during which the other connection closed it", async () => {
    const scripts: string[] = [];
    const { proxy, harness, world } = await start({ meter: (name) => scripts.push(name) });
    const session = await world.create();
    proxy.resetAll(REVOCATIONS);
    await eventually(() => harness.store.health().openPartitions === 0);
    expect(await world.outcome(session)).toBe("valid");
    await eventually(() => harness.store.health().isConnected);
    proxy.stall("server-to-client", REVOCATIONS);
    await harness.redis.config("RESETSTAT");
    scripts.length = 0;

    const revoking = world.revoke(session);
    await eventually(async () => (await scriptsRun(harness.redis)) > 0);
    const { disconnects } = harness.store.health();
    proxy.resetAll(CALLS);
    await eventually(() => harness.store.health().disconnects > disconnects);
    proxy.heal();

    expect((await revoking).kind).toBe("revoked");
    // The pull during which it closed, the next pull, and one on the calls connection if that
    // reconnected in time.
    expect(scripts.length).toBeGreaterThan(2);
    expect(scripts.at(-1)).toBe("revoke_session");
  });

  it("is not served by a replaced primary after a revocation went to its successor", async () => {
    const { proxy, world, primary, successor, promote, session } = await startReplicated();
    expect(await world.outcome(session)).toBe("valid");
    await promote();

    proxy.targetPort = successor.port;
    proxy.resetAll(REVOCATIONS);
    const revoked = await eventually(async () => await world.revoke(session));
    proxy.targetPort = primary.port;
    const rejection = await failureOf(world.validate(session));
    await world.head();
    // A call that misses its script would count twice.
    await successor.admin.script("LOAD", loadScript("revoke_scope"));
    // Repeated rejections on one connection do not make the other one reopen the partition.
    await successor.admin.config("RESETSTAT");
    await failureOf(world.validate(session));
    await world.revokeSubject();
    const scripts = await scriptsRun(successor.admin);

    expect(revoked.kind).toBe("revoked");
    expect(rejection).toBeInstanceOf(StoreUnavailableError);
    expect(scripts).toBe(1);
    expect((await world.head()).sequence).toBe(2);
  });

  it("is served again once the connection to a replaced primary has reconnected", async () => {
    const { proxy, world, successor, promote, session } = await startReplicated();
    await promote();

    proxy.targetPort = successor.port;
    proxy.resetAll(REVOCATIONS);
    await eventually(async () => await world.revoke(session));

    await eventually(async () => {
      // An authority pulls continuously.
      await world.head();
      return (await world.outcome(session)) === "revoked";
    });
  });

  it("loses no revocation that follows the break of the other connection", async () => {
    // On a busy machine the calls connection needs longer than revocations wait by default.
    const { proxy, harness, world, successor, promote, session } = await startReplicated({
      callsFirstMs: 30_000,
    });
    expect(await world.outcome(session)).toBe("valid");
    await promote();
    await successor.admin.config("RESETSTAT");

    proxy.targetPort = successor.port;
    const { disconnects } = harness.store.health();
    proxy.resetAll(CALLS);
    await eventually(() => harness.store.health().disconnects > disconnects, { intervalMs: 1 });
    await eventually(() => harness.store.health().isConnected, { intervalMs: 1 });
    const revoked = await eventually(async () => await world.revoke(session));
    const appended = await commandsRun(successor.admin, /^xadd$/);

    expect(revoked.kind).toBe("revoked");
    // The successor has the event without a replay, which matters because other instances read from
    // it.
    expect(appended).toBe(1);
    expect(await eventually(async () => await world.outcome(session))).toBe("revoked");
  });

  it("fails a revocation without waiting once Redis has been unreachable for a second", async () => {
    // A revocation that waited for the other connection would outlast the test.
    const { proxy, harness, world } = await start({ callsFirstMs: 3_600_000 });
    const session = await world.create();
    await proxy.close();
    await eventually(() => !harness.store.health().isConnected);
    await world.elapse(1_001);

    await expect(world.revoke(session)).rejects.toBeInstanceOf(StoreUnavailableError);
  });

  it("detects a replaced primary whose reply to a pull arrives after its successor's", async () => {
    const { proxy, harness, world, primary, successor, promote, session } = await startReplicated({
      commandTimeoutMs: WAIT_MS,
    });
    expect(await world.outcome(session)).toBe("valid");
    await promote();

    proxy.targetPort = successor.port;
    const { disconnects } = harness.store.health();
    await harness.redis.config("RESETSTAT");
    proxy.resetAll(REVOCATIONS);
    await eventually(() => harness.store.health().disconnects > disconnects);
    proxy.stall("server-to-client", CALLS);
    const overtaken = failureOf(world.validate(session));
    await eventually(async () => (await scriptsRun(harness.redis)) > 0);
    const revoked = await eventually(async () => await world.revoke(session));
    proxy.targetPort = primary.port;
    proxy.heal();
    const first = await overtaken;
    const second = await failureOf(world.validate(session));

    expect(revoked.kind).toBe("revoked");
    expect(first).toBeInstanceOf(StoreUnavailableError);
    expect(String(second)).toContain("DEPOSED");
  });
});

describe("a request about many sessions", () => {
  it("is split into scripts of 32, and returns its results in order (S-42)", async () => {
    const { harness, world } = await start();
    const sessions = [];
    for (let index = 0; index < 70; index += 1) {
      sessions.push(await world.create({ policy: { maxSessionsPerSubject: 0 } }));
    }
    const [first] = sessions;
    if (first !== undefined) await world.revoke(first);
    const commands = sessions.map((session) => world.validateCommand(session));
    const touches = sessions.map((session) => ({ ...session, idleForMs: 0, tenantId: undefined }));
    const { sessions: store } = harness.store;
    const query = { tenantId: "acme", subject: "alice", after: undefined };

    const expected = sessions.map((session) => (session === first ? "revoked" : "valid"));
    const counts: number[] = [];
    for (const request of [
      async () => {
        const replies = await world.validateTogether(commands);
        expect(replies.map(({ outcome }) => outcome)).toEqual(expected);
      },
      async () => {
        const results = await store.touch(PARTITION, touches);
        expect(results.map(({ outcome }) => outcome)).toEqual(expected);
      },
      async () => {
        const page = await store.list({ ...query, limit: 69 });
        expect(page.records).toHaveLength(69);
        expect(page.next).toBeUndefined();
        const part = await store.list({ ...query, limit: 65 });
        const rest = await store.list({ ...query, limit: 65, after: part.next });
        expect([...part.records, ...rest.records]).toEqual(page.records);
      },
    ]) {
      await harness.redis.config("RESETSTAT");
      await request();
      counts.push(await scriptsRun(harness.redis));
    }

    expect(counts).toEqual([3, 3, 7]);
  });
});
