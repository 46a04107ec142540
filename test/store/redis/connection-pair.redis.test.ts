// Redis only: a store has one connection for calls and one for revocations. These tests stall or
// break one of them and check the other.

import { createAuthority } from "#server/authority/create-authority.js";
import { PARTITION_COUNT } from "#server/session/partition.js";
import { createRedisStore, type RedisStoreOptions } from "#server/store/redis/redis-store.js";
import { StoreUnavailableError } from "#server/store/store-error.js";
import { Redis } from "ioredis";
import { afterEach, describe, expect, it } from "vitest";

import { failure, SessionApi } from "../../kit/clients/session-api.js";
import { ConnectionProxy } from "../../kit/network/connection-proxy.js";
import { createRedisHarness, type RedisHarness } from "../../kit/redis/harness.js";
import { type RedisServer, startRedisServer, untilFollowing } from "../../kit/redis/start-redis.js";
import { eventually } from "../../kit/time/eventually.js";
import { ManualClock } from "../../kit/time/manual-clock.js";
import { PARTITION, World } from "../contract/world.js";

/** The time that a call waits in tests that wait for its end: long for a busy machine. */
const WAIT_MS = 1_000;

const cleanups: (() => Promise<unknown>)[] = [];

afterEach(async () => {
  for (const cleanup of cleanups.splice(0).reverse()) await cleanup();
});

async function startServer(): Promise<RedisServer> {
  const server = await startRedisServer({ config: { "repl-diskless-sync-delay": "0" } });
  cleanups.push(async () => {
    await server.close();
  });
  return server;
}

interface Started {
  readonly proxy: ConnectionProxy;
  readonly harness: RedisHarness;
  readonly world: World;
}

async function start(
  options: Partial<RedisStoreOptions> = {},
  server?: RedisServer,
): Promise<Started> {
  server ??= await startServer();
  const proxy = await ConnectionProxy.start(server.port);
  cleanups.push(async () => {
    await proxy.close();
  });
  const harness = await createRedisHarness(proxy.url, { adminUrl: server.url, ...options });
  cleanups.push(async () => {
    await harness.close();
  });
  const world = await World.open(async () => await Promise.resolve(harness));
  return { proxy, harness, world };
}

/** Reads every partition, as an authority does all the time. */
async function readAll({ store }: RedisHarness): Promise<void> {
  await Promise.all(
    Array.from({ length: PARTITION_COUNT }, async (_, partition) => {
      await store.log.pull(partition, undefined, 1);
    }),
  );
}

/** Counts the commands that Redis ran since it was asked to forget them. */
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
  it("holds up no revocation and no pull, S-39", async () => {
    const { proxy, harness, world } = await start();
    const session = await world.create();

    proxy.hold("calls");
    const stuck = failureOf(world.validate(session));
    const history = failureOf(world.store.log.pullHistory(PARTITION, world.start, 10));

    expect((await world.revoke(session)).kind).toBe("revoked");
    expect((await world.revokeSubject()).kind).toBe("revoked");
    expect((await world.head()).sequence).toBe(2);
    expect(harness.store.health().outstanding).toBe(2);
    proxy.release("calls");
    expect(await Promise.all([stuck, history])).toEqual([undefined, undefined]);
  });

  it("owes its answers beyond the wait of their callers, and new calls fail before they are sent", async () => {
    const { proxy, harness, world } = await start({ commandTimeoutMs: WAIT_MS });
    const session = await world.create();
    await harness.redis.config("RESETSTAT");

    proxy.hold("calls");
    const late = await Promise.all([1, 2, 3].map(() => failureOf(world.validate(session))));
    const owed = harness.store.health().outstanding;
    const refused = await failureOf(world.validate(session));

    for (const error of late) expect(error).toMatchObject({ applied: "unknown" });
    expect(owed).toBe(3);
    expect(refused).toMatchObject({ name: "StoreUnavailableError", applied: "no" });
    expect(harness.store.health().outstanding).toBe(3);
    // The three share one script.
    expect(await scriptsRun(harness.redis)).toBe(1);
  });

  it("serves again with the first answer, and no call has to find that out", async () => {
    const { proxy, harness, world } = await start({ commandTimeoutMs: WAIT_MS });
    const session = await world.create();
    proxy.hold("calls");
    await failureOf(world.validate(session));

    proxy.release("calls");
    await eventually(() => harness.store.health().outstanding === 0);

    expect(await world.outcome(session)).toBe("valid");
  });

  it("is told as not served, in each partition, though every pull succeeds (S-47)", async () => {
    const clock = new ManualClock();
    const { proxy, harness, world } = await start({ commandTimeoutMs: WAIT_MS, clock });
    const session = await world.create();
    function unserved(): readonly number[] {
      return harness.store.health().unavailableMs;
    }
    await readAll(harness);
    await eventually(() => unserved().every((ms) => ms === 0));

    proxy.hold("calls");
    await failureOf(world.validate(session));
    clock.advance(1_000);
    await readAll(harness);
    expect(unserved()).toEqual(Array(PARTITION_COUNT).fill(1_000));

    proxy.release("calls");
    await eventually(async () => {
      await readAll(harness);
      return unserved().every((ms) => ms === 0);
    });
  });

  it("makes a replica not ready, and Syncs go on", async () => {
    const server = await startServer();
    const proxy = await ConnectionProxy.start(server.port);
    const authority = await createAuthority({
      createStore: (options) =>
        createRedisStore({ ...options, dangerousRedis: true, url: proxy.url }),
    });
    const api = new SessionApi(authority.address);
    cleanups.push(async () => {
      api.close();
      await authority.close();
      await proxy.close();
    });
    await eventually(() => authority.isReady);
    const { token } = await eventually(async () => await api.create());

    proxy.hold("calls");
    await failure(api.validate(token));
    await eventually(() => !authority.isReady);
    const { heads } = await eventually(async () => await api.sync());
    proxy.release("calls");
    await eventually(() => authority.isReady);

    expect(heads).toHaveLength(PARTITION_COUNT);
  });
});

describe("a partition", () => {
  it.each(["calls", "revocations"] as const)(
    "is closed on both connections when that of %s breaks, and pulls open it on both",
    async (connection) => {
      const { proxy, harness } = await start();
      await readAll(harness);
      function open(): number {
        return harness.store.health().openPartitions;
      }
      await eventually(() => open() === PARTITION_COUNT);

      proxy.reset(connection);
      await eventually(() => open() === 0);
      await eventually(async () => {
        await readAll(harness);
        return open() === PARTITION_COUNT;
      });
    },
  );

  it("is opened by no pull during which it was closed on the other connection", async () => {
    const scripts: string[] = [];
    const { proxy, harness, world } = await start({ meter: (name) => scripts.push(name) });
    const session = await world.create();
    proxy.reset("revocations");
    await eventually(() => harness.store.health().openPartitions === 0);
    expect(await world.outcome(session)).toBe("valid");
    await eventually(() => harness.store.health().isConnected);
    proxy.hold("revocations");
    await harness.redis.config("RESETSTAT");
    scripts.length = 0;

    const revoking = world.revoke(session);
    await eventually(async () => (await scriptsRun(harness.redis)) > 0);
    const { disconnects: breaks } = harness.store.health();
    proxy.reset("calls");
    await eventually(() => harness.store.health().disconnects > breaks);
    proxy.release("revocations");

    expect((await revoking).kind).toBe("revoked");
    // One pull during which it was closed, another one after that, and one on the calls connection
    // where that was back in time.
    expect(scripts.length).toBeGreaterThan(2);
    expect(scripts.at(-1)).toBe("revoke_session");
  });

  it("is not answered for by a replaced primary, where a revocation went to its successor", async () => {
    const [primary, successor] = [await startServer(), await startServer()];
    const admin = new Redis(successor.url);
    await admin.replicaof("127.0.0.1", primary.port);
    await untilFollowing(admin);
    const { proxy, harness, world } = await start({}, primary);
    const session = await world.create();
    expect(await world.outcome(session)).toBe("valid");
    await eventually(async () => (await admin.dbsize()) === (await harness.redis.dbsize()));
    await admin.replicaof("NO", "ONE");
    admin.disconnect();

    proxy.targetPort = successor.port;
    proxy.reset("revocations");
    const revoked = await eventually(async () => await world.revoke(session));
    proxy.targetPort = primary.port;
    const asked = await failureOf(world.validate(session));
    await world.head();
    // However often one connection is refused, the other does not have to reopen anything.
    const direct = new Redis(successor.url);
    await direct.config("RESETSTAT");
    await failureOf(world.validate(session));
    await world.revokeSubject();
    const scripts = await scriptsRun(direct);
    direct.disconnect();

    expect(revoked.kind).toBe("revoked");
    expect(asked).toBeInstanceOf(StoreUnavailableError);
    expect(scripts).toBe(1);
    expect((await world.head()).sequence).toBe(2);
  });

  it("is served again once the connection that stayed at a replaced primary was dialled anew", async () => {
    const [primary, successor] = [await startServer(), await startServer()];
    const admin = new Redis(successor.url);
    await admin.replicaof("127.0.0.1", primary.port);
    await untilFollowing(admin);
    const { proxy, harness, world } = await start({}, primary);
    const session = await world.create();
    await eventually(async () => (await admin.dbsize()) === (await harness.redis.dbsize()));
    await admin.replicaof("NO", "ONE");
    admin.disconnect();

    proxy.targetPort = successor.port;
    proxy.reset("revocations");
    await eventually(async () => await world.revoke(session));

    await eventually(async () => {
      // As an authority does all the time.
      await world.head();
      return (await world.outcome(session)) === "revoked";
    });
  });

  it("loses no revocation that follows the break of the other connection", async () => {
    const [primary, successor] = [await startServer(), await startServer()];
    const admin = new Redis(successor.url);
    await admin.replicaof("127.0.0.1", primary.port);
    await untilFollowing(admin);
    // On a busy machine the calls connection needs longer than revocations wait by default.
    const { proxy, harness, world } = await start({ callsFirstMs: 30_000 }, primary);
    const session = await world.create();
    expect(await world.outcome(session)).toBe("valid");
    await eventually(async () => (await admin.dbsize()) === (await harness.redis.dbsize()));
    await admin.replicaof("NO", "ONE");
    await admin.config("RESETSTAT");

    proxy.targetPort = successor.port;
    const { disconnects: breaks } = harness.store.health();
    proxy.reset("calls");
    await eventually(() => harness.store.health().disconnects > breaks, { intervalMs: 1 });
    await eventually(() => harness.store.health().isConnected, { intervalMs: 1 });
    const revoked = await eventually(async () => await world.revoke(session));
    const appended = await commandsRun(admin, /^xadd$/);
    admin.disconnect();

    expect(revoked.kind).toBe("revoked");
    // Not only once this replica repeats what the successor lacks: others answer from there.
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

  it("is told apart also where its answer to a pull was overtaken by its successor's", async () => {
    const [primary, successor] = [await startServer(), await startServer()];
    const admin = new Redis(successor.url);
    await admin.replicaof("127.0.0.1", primary.port);
    await untilFollowing(admin);
    const { proxy, harness, world } = await start({ commandTimeoutMs: WAIT_MS }, primary);
    const session = await world.create();
    expect(await world.outcome(session)).toBe("valid");
    await eventually(async () => (await admin.dbsize()) === (await harness.redis.dbsize()));
    await admin.replicaof("NO", "ONE");
    admin.disconnect();

    proxy.targetPort = successor.port;
    const { disconnects: breaks } = harness.store.health();
    await harness.redis.config("RESETSTAT");
    proxy.reset("revocations");
    await eventually(() => harness.store.health().disconnects > breaks);
    proxy.hold("calls");
    const overtaken = failureOf(world.validate(session));
    await eventually(async () => (await scriptsRun(harness.redis)) > 0);
    const revoked = await eventually(async () => await world.revoke(session));
    proxy.targetPort = primary.port;
    proxy.release("calls");
    const first = await overtaken;
    const second = await failureOf(world.validate(session));

    expect(revoked.kind).toBe("revoked");
    expect(first).toBeInstanceOf(StoreUnavailableError);
    expect(String(second)).toContain("DEPOSED");
  });
});

describe("what is asked about many sessions", () => {
  it("is cut into scripts of 32, and answered in order (S-42)", async () => {
    const { harness, world } = await start();
    const sessions = [];
    for (let index = 0; index < 70; index += 1) {
      sessions.push(await world.create({ policy: { maxSessionsPerSubject: 0 } }));
    }
    const [first] = sessions;
    if (first !== undefined) await world.revoke(first);
    const commands = sessions.map((session) => world.validateCommand(session));
    const uses = sessions.map((session) => ({ ...session, idleForMs: 0, tenantId: undefined }));
    const { sessions: store } = harness.store;
    const query = { tenantId: "acme", subject: "alice", after: undefined };

    const expected = sessions.map((session) => (session === first ? "revoked" : "valid"));
    const counts: number[] = [];
    for (const ask of [
      async () => {
        const replies = await world.validateTogether(commands);
        expect(replies.map(({ outcome }) => outcome)).toEqual(expected);
      },
      async () => {
        expect(await store.touch(PARTITION, uses)).toEqual(expected);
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
      await ask();
      counts.push(await scriptsRun(harness.redis));
    }

    expect(counts).toEqual([3, 3, 7]);
  });
});
