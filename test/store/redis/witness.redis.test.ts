// Redis only: how an instance treats a log that it has not followed before (F-23, J-07).

import type { Revision } from "#server/session/revision.ts";
import type { RedisStoreOptions } from "#server/store/redis/redis-store.ts";
import { describe, expect, it } from "vitest";

import { freshNamespace } from "../../kit/deployment/deployment.ts";
import { deployment } from "../../kit/deployment/vitest.ts";
import type { TcpProxy } from "../../kit/network/tcp-proxy.ts";
import type { RedisHarness } from "../../kit/redis/harness.ts";
import { dumpKeys, restoreKeys } from "../../kit/redis/snapshots.ts";
import type { RedisServer } from "../../kit/redis/start-redis.ts";
import { eventually } from "../../kit/time/eventually.ts";
import { ManualClock } from "../../kit/time/manual-clock.ts";
import { PARTITION, revokeTimes, type SessionCredential, World } from "../contract/world.ts";
import { startHarness } from "./fixtures.ts";

interface Follower {
  readonly harness: RedisHarness;
  readonly world: World;
  readonly stop: () => Promise<void>;
}

/** Starts a store that pulls continuously, as an authority's hub does, unless `pubSub` is false. */
async function startInstance(
  url: string,
  namespace: string,
  options: Partial<RedisStoreOptions> = {},
): Promise<Follower> {
  const harness = await startHarness(url, { namespace, pubSub: true, ...options });
  const { log } = harness.store;
  function follow(): void {
    log.pull(PARTITION, undefined, 1).catch(() => undefined);
  }
  const unsubscribe = log.onNotification(follow);
  const timer = options.pubSub === false ? undefined : setInterval(follow, 50);
  async function stop(): Promise<void> {
    unsubscribe();
    clearInterval(timer);
    await harness.store.close();
  }
  deployment.defer(stop);
  // On a busy machine the connection may come up after the start.
  await eventually(async () => await log.pull(PARTITION, undefined, 1).catch(() => undefined));
  return { harness, stop, world: await World.join(harness) };
}

async function verdictOn({ world }: Follower, position: Revision): Promise<string> {
  return (await world.store.log.pull(PARTITION, position, 100)).verdict;
}

describe("older data restored while no instance ran, F-23", () => {
  it("rejects the lost positions, and continues from the others", async () => {
    const { url } = await deployment.startRedis();
    const { namespace } = deployment;
    const before = await startInstance(url, namespace);
    const third = await revokeTimes(before.world, 3);
    await revokeTimes(before.world, 2);
    const older = await dumpKeys(before.harness.redis, namespace);
    const last = await revokeTimes(before.world, 10);
    await before.stop();
    await restoreKeys(before.harness.redis, older);

    const after = await startInstance(url, namespace);
    await revokeTimes(after.world, 12);

    expect(await verdictOn(after, last)).toBe("history-forked");
    const surviving = await after.world.store.log.pull(PARTITION, third, 100);
    expect(surviving.verdict).toBe("continue");
    expect(surviving.events).toHaveLength(14);
  });

  it("rejects a lost position even if Redis's clock is now slow", async () => {
    const { url } = await deployment.startRedis();
    const { namespace } = deployment;
    const before = await startInstance(url, namespace);
    await before.stop();
    const nowMs = Date.now();
    const last = { ...before.world.start, generation: (nowMs + 60_000) * 1_000 };

    const clock = new ManualClock(nowMs + 120_000);
    const after = await startInstance(url, namespace, { clock });

    expect(await verdictOn(after, last)).toBe("history-forked");
  });

  it("is detected by an instance that read nothing for L, on a connection that stayed open", async () => {
    const { url } = await deployment.startRedis();
    const { namespace } = deployment;
    const frozen = await startInstance(url, namespace, { pubSub: false });
    const other = await startInstance(url, namespace);
    await revokeTimes(frozen.world, 1);
    await revokeTimes(other.world, 4);
    // This simulates that the other instance kept running for five seconds.
    const { keys, redis } = other.harness;
    await redis.hincrby(keys.head(PARTITION), "now", 5_000);
    const older = await dumpKeys(other.harness.redis, namespace);
    const last = await revokeTimes(other.world, 10);
    await other.stop();
    await restoreKeys(other.harness.redis, older);

    await frozen.world.elapse(3_001);
    await frozen.world.head();
    await revokeTimes(frozen.world, 12);

    expect(await verdictOn(frozen, last)).toBe("history-forked");
  });
});

describe("an instance that has not followed the log", () => {
  it("opens no generation if another instance has followed the log", async () => {
    const { url } = await deployment.startRedis();
    const { namespace } = deployment;
    const { world } = await startInstance(url, namespace);
    const head = await revokeTimes(world, 2);

    for (let instance = 0; instance < 20; instance += 1) {
      expect(await (await startInstance(url, namespace)).world.head()).toEqual(head);
    }
  });

  it("opens none if Redis was frozen for every instance", async () => {
    const { url } = await deployment.startRedis();
    const { world } = await startInstance(url, freshNamespace(), { pubSub: false });
    const head = await revokeTimes(world, 2);

    await world.elapse(60_000);

    expect(await world.head()).toEqual(head);
  });

  it("opens none after its own pause, although a write is the first call", async () => {
    const { url } = await deployment.startRedis();
    const { world } = await startInstance(url, freshNamespace(), { pubSub: false });
    const head = await revokeTimes(world, 2);

    await world.elapse(6_000);

    expect((await revokeTimes(world, 1)).generation).toBe(head.generation);
  });

  it("opens one generation for all instances that start together", async () => {
    const { url } = await deployment.startRedis();
    const { namespace } = deployment;
    const { harness, world, stop } = await startInstance(url, namespace);
    const last = await revokeTimes(world, 2);
    await stop();

    const replicas = await Promise.all(
      Array.from({ length: 8 }, async () => await startInstance(url, namespace)),
    );

    const heads = await Promise.all(replicas.map(async (instance) => await instance.world.head()));
    expect(new Set(heads.map(({ generation }) => generation)).size).toBe(1);
    expect(heads[0]?.generation).toBeGreaterThan(last.generation);
    expect(await harness.redis.hget(harness.keys.head(PARTITION), "fork:count")).toBe("1");
  });
});

describe("an endpoint that briefly pointed to the wrong Redis", () => {
  /** Follows the log of one Redis through an endpoint, which then points to an empty primary. */
  async function misroute(): Promise<{
    instance: Follower;
    real: RedisServer;
    endpoint: TcpProxy;
    last: Revision;
    login: SessionCredential;
  }> {
    const [real, wrong] = await Promise.all([deployment.startRedis(), deployment.startRedis()]);
    const endpoint = await deployment.startProxy(real);
    const instance = await startInstance(endpoint.redisUrl, freshNamespace());
    await revokeTimes(instance.world, 4);
    const login = await instance.world.rotate(await instance.world.create(), "login");
    const last = await instance.world.head();
    const { keys, redis } = instance.harness;
    await redis.hset(keys.head(PARTITION), "opened", Date.now() - 3_600_000);
    endpoint.redirect(wrong.port);
    const elsewhere = await eventually(
      async () => await instance.world.head().catch(() => undefined),
    );
    expect(elsewhere).toMatchObject({ sequence: 0 });
    return { instance, real, endpoint, last, login };
  }

  it("does not revoke a session that had just logged in", async () => {
    const { instance, real, endpoint, login } = await misroute();
    const { world } = instance;

    endpoint.redirect(real.port);
    await eventually(async () =>
      String(await world.head().catch((error: unknown) => error)).includes("DEPOSED"),
    );
    await world.elapse(30_000);

    // An earlier pull may still be in flight, and is rejected.
    expect(await eventually(() => world.outcome(login))).toBe("valid");
    expect((await world.head()).sequence).toBe(0);
  });

  it("locks no instance out of the right Redis for longer than 30 s", async () => {
    const { instance, real, endpoint, last } = await misroute();
    const { world } = instance;

    endpoint.redirect(real.port);
    await eventually(async () =>
      String(await world.head().catch((error: unknown) => error)).includes("DEPOSED"),
    );
    await world.elapse(29_000);
    await expect(world.head()).rejects.toThrow("DEPOSED");
    await world.elapse(1_000);

    const head = await eventually(() => world.head());
    expect(head.generation).toBeGreaterThan(last.generation);
    const surviving = await world.store.log.pull(PARTITION, { ...last, sequence: 3 }, 100);
    expect(surviving.verdict).toBe("continue");
    expect(surviving.events.map(({ revision }) => revision.sequence)).toEqual([4, 5]);
  });

  it("does not lock out an instance that started at the wrong Redis", async () => {
    const [real, wrong] = await Promise.all([deployment.startRedis(), deployment.startRedis()]);
    const { namespace } = deployment;
    const followed = await startInstance(real.url, namespace);
    const last = await revokeTimes(followed.world, 5);
    const { keys, redis } = followed.harness;
    await redis.hset(keys.head(PARTITION), "opened", Date.now() - 3_600_000);
    const endpoint = await deployment.startProxy(wrong);
    const { world } = await startInstance(endpoint.redisUrl, namespace);

    endpoint.redirect(real.port);
    await eventually(async () =>
      String(await world.head().catch((error: unknown) => error)).includes("DEPOSED"),
    );
    await world.elapse(30_000);

    const head = await eventually(() => world.head());
    expect(head.generation).toBeGreaterThan(last.generation);
  });
});

describe("an instance that started at a replaced primary", () => {
  it.each([
    ["that another one has used", true],
    ["that nobody has used", false],
  ])("is served at once by the promoted one %s, and does not go back", async (_name, isUsed) => {
    const old = await deployment.startRedis();
    const promoted = await deployment.startRedis({ replicaOf: old });
    const { namespace } = deployment;
    const first = await startInstance(old.url, namespace);
    await revokeTimes(first.world, 2);
    const newer = promoted.admin;
    const head = first.harness.keys.head(PARTITION);
    await eventually(async () => (await newer.hget(head, "seq")) === "2");
    await newer.replicaof("NO", "ONE");
    if (isUsed) await startInstance(promoted.url, namespace);
    await first.stop();
    const endpoint = await deployment.startProxy(old);
    const { world } = await startInstance(endpoint.redisUrl, namespace);
    const lost = await world.head();
    await first.harness.redis.hset(head, "opened", Date.now() - 7_200_000);

    endpoint.redirect(promoted.port);

    const found = await eventually(async () => await world.head().catch(() => undefined));
    expect(found.generation).toBeGreaterThan(lost.generation);

    endpoint.redirect(old.port);
    await world.elapse(3_600_000);
    await eventually(async () =>
      String(await world.head().catch((error: unknown) => error)).includes("DEPOSED"),
    );
  });
});
