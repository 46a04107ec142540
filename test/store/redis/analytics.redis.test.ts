// Tests the behaviour of the session archive and the statistics that is specific to Redis.

import { systemClock } from "#server/base/clock.ts";
import { inspectRedis } from "#server/store/redis/doctor/inspect-redis.ts";
import { DAY_MS } from "#server/store/statistics.ts";
import { beforeEach, expect, it } from "vitest";

import { deployment } from "../../kit/deployment/vitest.ts";
import type { RedisHarness } from "../../kit/redis/harness.ts";
import type { RedisServer } from "../../kit/redis/start-redis.ts";
import { PARTITION, type World } from "../contract/world.ts";
import { openWorld } from "./fixtures.ts";

const STEP = {
  partition: PARTITION,
  exporter: "one",
  claimMs: 0,
  limit: 10,
  waitingMax: 10,
  written: undefined,
};

let server: RedisServer;
let harness: RedisHarness;
let world: World;

beforeEach(async () => {
  server = await deployment.startRedis({ config: { maxmemory: "64mb" } });
  ({ harness, world } = await openWorld(server.url));
});

async function createKey(): Promise<string> {
  return harness.keys.session(PARTITION, (await world.create()).sessionId);
}

it("reports the used memory and the memory limit of Redis", async () => {
  const [size] = await harness.store.measure();

  expect(size?.memory?.limitBytes).toBe(64 * 1024 * 1024);
  expect(size?.memory?.usedBytes).toBeGreaterThan(100_000);
});

it("extends the TTL of a session record by a day if the archive is enabled", async () => {
  const without = await harness.redis.pexpiretime(await createKey());
  await harness.store.exportArchive(STEP);

  expect(await harness.redis.pexpiretime(await createKey())).toBe(without + DAY_MS);
});

it("counts a session as missed by the archive if its record was deleted before its end was recorded", async () => {
  await harness.store.exportArchive(STEP);
  await harness.redis.del(await createKey());

  await world.reapAt(DAY_MS);

  expect(await harness.store.exportArchive(STEP)).toEqual({ records: [], missed: 1 });
});

it("queues only one batch for the archive while Redis is out of memory, and counts the rest as missed", async () => {
  const step = { ...STEP, limit: 1_000, waitingMax: 1_000 };
  await harness.store.exportArchive(step);
  for (let ended = 0; ended < 99; ended += 1) await world.revoke(await world.create());
  const last = [await world.create(), await world.create()];

  await harness.redis.config("SET", "maxmemory", "1");
  for (const session of last) await world.revoke(session);
  await harness.redis.config("SET", "maxmemory", "64mb");
  await world.revoke(await world.create());

  const batch = await harness.store.exportArchive(step);
  expect([batch?.records.length, batch?.missed]).toEqual([101, 1]);
});

it("creates a valid session even if the Redis user may not run PFADD to count subjects", async () => {
  await harness.redis.call("ACL", "SETUSER", "default", "-pfadd");

  expect(await world.outcome(await world.create())).toBe("valid");
});

it("makes the doctor report only the key that lost its TTL", async () => {
  const inspected = { url: server.url, namespace: harness.namespace, clock: systemClock };
  await harness.store.exportArchive(STEP);
  await world.revoke(await world.create());
  const key = await createKey();

  await harness.redis.persist(key);

  expect(await inspectRedis(inspected)).toContainEqual({
    check: "ttl",
    level: "warn",
    detail:
      `the TTL is missing on 1 of 9 keys that should expire, such as ${key}, so they may ` +
      "use memory forever. If you copied the data, copy it again with its TTLs",
  });
});
