import { setTimeout as sleep } from "node:timers/promises";

import type { Redis } from "ioredis";

import { eventually } from "../time/eventually.ts";

/** Returns Redis's `used_memory`. */
export async function usedBytes(redis: Redis): Promise<number> {
  return Number(/used_memory:(\d+)/.exec(await redis.info("memory"))?.[1]);
}

/**
 * Waits until eviction has brought Redis below 78 % of `limitBytes`, so that a few more sessions fit.
 * On a small Redis, a test's logins can outrun eviction, which pauses for 5 s or more.
 */
export async function untilEvictionCatchesUp(redis: Redis, limitBytes: number): Promise<void> {
  await eventually(async () => (await usedBytes(redis)) < 0.78 * limitBytes, { timeoutMs: 30_000 });
}

/** Returns the memory of the keys that match any of the patterns, as Redis counts it. */
export async function bytesOfKeys(redis: Redis, ...patterns: string[]): Promise<number> {
  const keys = (await Promise.all(patterns.map((pattern) => redis.keys(pattern)))).flat();
  const sizes = await Promise.all(keys.map((key) => redis.memory("USAGE", key, "SAMPLES", 0)));
  return sizes.reduce<number>((sum, size) => sum + (size ?? 0), 0);
}

/**
 * Makes Lua collect its garbage continuously. From Redis 7.4, `used_memory` includes that garbage,
 * and would otherwise vary by a megabyte or two.
 */
export async function steadyLuaMemory(redis: Redis): Promise<void> {
  // The collection makes every script slower, and Debian's Redis 7.0 does not need it.
  if (/^redis_version:7\.0\./m.test(await redis.info("server"))) return;
  const script =
    "collectgarbage('setpause', 100) collectgarbage('setstepmul', 1000) collectgarbage()";
  await redis.eval(script, 0);
}

/**
 * Waits until Redis has freed the query buffers of idle connections, which it does after two to three
 * seconds. They count as used memory, and six new instances hold about 400 KiB in them.
 */
export async function idleBuffersFreed(): Promise<void> {
  await sleep(3_500);
}

/** Adds keys of another application, until Redis uses this many bytes more. */
export async function addBallast(redis: Redis, bytes: number): Promise<void> {
  // With its header, each value fills an allocation of 16 KiB.
  const value = "x".repeat(16_000);
  const prefix = `ballast:${await redis.incr("ballast")}`;
  const count = Math.round(bytes / 16_450);
  // One script, so that the limit applies at once and the connection's buffers stay small.
  const script = "for n = 1, ARGV[3] do redis.call('SET', ARGV[1] .. ':' .. n, ARGV[2]) end";
  await redis.eval(script, 0, prefix, value, count);
}

/** Adds keys of another application, until Redis uses this fraction of `limitBytes`. */
export async function fillTo(redis: Redis, limitBytes: number, share: number): Promise<void> {
  await addBallast(redis, share * limitBytes - (await usedBytes(redis)));
}
