import { systemClock } from "#server/base/clock.ts";
import { randomBase62 } from "#server/base/random.ts";
import { partitionOf } from "#server/session/partition.ts";
import { createRedisStore, type RedisStoreOptions } from "#server/store/redis/redis-store.ts";
import { createKeySpace, type KeySpace } from "#server/store/redis/scripts/keys.ts";
import { Redis } from "ioredis";

import type { StoreHarness } from "../store/store-harness.ts";
import { ManualClock } from "../time/manual-clock.ts";

/** A Redis store in its own namespace, and a direct connection to its Redis. */
export interface RedisHarness extends StoreHarness {
  readonly redis: Redis;
  readonly keys: KeySpace;
  readonly namespace: string;
}

export interface HarnessOptions extends Partial<RedisStoreOptions> {
  /**
   * The URL of the direct connection, if the store's user lacks permissions that the test needs.
   */
  readonly adminUrl?: string;
}

/** Returns the options of a test store, on a Redis that need not pass the preflight check. */
export function storeOptions(url: string, options: Partial<RedisStoreOptions>): RedisStoreOptions {
  // A busy test machine pauses for longer than production should wait.
  const limits = { maxStalenessMs: 3_000, logRetention: 10_000, commandTimeoutMs: 5_000 };
  return { dangerousRedis: true, clock: systemClock, ...limits, ...options, url };
}

/** Starts a Redis store, by default in a random namespace and with its reaper off. */
export async function createRedisHarness(
  url: string,
  { adminUrl = url, ...options }: HarnessOptions = {},
): Promise<RedisHarness> {
  const namespace = options.namespace ?? `t${randomBase62(10)}:`;
  const keys = createKeySpace(namespace);
  const clock = new ManualClock();
  const store = createRedisStore(
    storeOptions(url, { clock, reapIntervalMs: 0, pubSub: false, ...options, namespace }),
  );
  const redis = new Redis(adminUrl);
  redis.on("error", () => undefined);
  await store.start();
  return {
    store,
    redis,
    keys,
    namespace,
    setNow: async (partition, nowMs) => {
      await redis.hset(keys.head(partition), "now", nowMs);
    },
    elapse: async (ms) => {
      clock.advance(ms);
      await Promise.resolve();
    },
    openGeneration: async (partition, { lostEvents }) => {
      const head = keys.head(partition);
      const log = head.replace(/head$/, "log");
      const generation = await redis.hget(head, "gen");
      const newest = await redis.xrevrange(
        log,
        "+",
        `${String(generation)}-0`,
        "COUNT",
        lostEvents,
      );
      if (lostEvents > 0 && newest.length > 0) {
        await redis.xdel(log, ...newest.map(([id]) => id));
        await redis.hincrby(head, "seq", -newest.length);
      }
      // A different replication id makes the store detect a failover.
      await redis.hset(head, "rid", "another");
      await store.log.pull(partition, undefined, 1);
    },
    recoveryDigest: async (sessionId) =>
      (await redis.hget(keys.session(partitionOf(sessionId), sessionId), "recovery")) ?? undefined,
    close: async () => {
      await store.close();
      await removeNamespace(redis, namespace);
      redis.disconnect();
    },
  };
}

async function removeNamespace(redis: Redis, namespace: string): Promise<void> {
  if (redis.status !== "ready") return;
  const keys = await scanKeys(redis, namespace);
  if (keys.length > 0) await redis.unlink(...keys);
}

/** Returns every key of a namespace. */
export async function scanKeys(redis: Redis, namespace: string): Promise<readonly string[]> {
  // SCAN would take many times as long, and every test store calls this when it closes.
  return await redis.keys(`${namespace}*`);
}
