// Redis only: the eviction of unused and idle anonymous sessions.

import { randomUUID } from "node:crypto";

import { PARTITION_COUNT } from "#server/session/partition.ts";
import { mintSessionId } from "#server/session/token.ts";
import { StoreFullError } from "#server/store/store-error.ts";
import { beforeEach, describe, expect, it } from "vitest";

import { deployment } from "../../kit/deployment/vitest.ts";
import { startRestrictedRedis } from "../../kit/redis/acl.ts";
import type { HarnessOptions, RedisHarness } from "../../kit/redis/harness.ts";
import { fillTo, idleBuffersFreed, steadyLuaMemory, usedBytes } from "../../kit/redis/memory.ts";
import { PARTITION, START_MS, type World } from "../contract/world.ts";
import { openWorld } from "./fixtures.ts";
import { startTrimmer } from "./trim-rounds.ts";

const LIMIT = 32 * 2 ** 20;
const AGE_MS = 900_000;
const IDLE_MS = 3_600_000;
const DAY_MS = 86_400_000;
const NO_RATE_LIMIT = { logRetention: 100_000 };

let urls: { url: string; adminUrl: string };
let harness: RedisHarness;
let world: World;

beforeEach(async () => {
  const { url, server } = deployment.use(await startRestrictedRedis());
  await server.admin.config("SET", "maxmemory", LIMIT, "slowlog-max-len", 0);
  await steadyLuaMemory(server.admin);
  urls = { url, adminUrl: server.url };
  ({ harness, world } = await openWorld(url, urls));
});

function startEvicting(options: HarnessOptions = {}) {
  const { namespace } = harness;
  return startTrimmer(urls.url, { ...urls, namespace, evictUnusedAfterMs: AGE_MS, ...options });
}

/** Starts six instances, and returns the function that moves the time of all. */
async function startFleet(options?: HarnessOptions) {
  const fleet = await Promise.all(Array.from({ length: 6 }, () => startEvicting(options)));
  await idleBuffersFreed();
  return (ms: number) => Promise.all(fleet.map((each) => each.pass(ms)));
}

function visit(options: Parameters<World["create"]>[0] = {}) {
  return world.create({ subject: "", sessionId: mintSessionId(PARTITION), ...options });
}

function crawl(length: number) {
  return Promise.all(Array.from({ length }, () => visit()));
}

async function size() {
  return (await harness.store.measure())[PARTITION] ?? expect.fail("no partition");
}

async function share(): Promise<number> {
  return (await usedBytes(harness.redis)) / LIMIT;
}

async function fillForAMinute(options?: HarnessOptions) {
  await fillTo(harness.redis, LIMIT, 0.9);
  const trimmer = await startEvicting(options);
  await trimmer.pass(60_000);
  return trimmer;
}

it("deletes only old, unused anonymous sessions, and leaves one event for each", async () => {
  await Promise.all(Array.from({ length: 500 }, () => visit({ subject: randomUUID() })));
  const [touched, updated, rotated] = [await visit(), await visit(), await visit()];
  const imported = await visit({ imported: { mappingKey: "m", keepMs: AGE_MS, unusedMs: 0 } });
  const unused = await visit({ labelDigest: "label" });
  await crawl(49);
  await world.validate(touched, { touch: true });
  await world.update(updated);
  await world.rotate(rotated, "periodic");
  await world.setTime(120_000);
  const young = await visit();
  await world.setTime(AGE_MS);
  const head = await world.head();

  await fillForAMinute();

  expect(await size()).toMatchObject({
    evictedSessions: 50,
    liveSessions: 505,
    storedSessions: 505,
  });
  expect(await world.outcome(unused)).toBe("not-found");
  for (const kept of [touched, updated, imported, young])
    expect(await world.outcome(kept)).toBe("valid");
  const events = (await world.events(head)).map(({ kind, target }) => `${kind} ${target.kind}`);
  expect(events).toEqual(Array(50).fill("changed session"));
  expect((await size()).audit.filter(({ entries, evicted }) => entries + evicted > 0)).toEqual([]);
  expect(await harness.redis.keys("*}:l:*")).toEqual([]);
});

it("deletes nothing without the setting", async () => {
  const unused = await visit();
  await world.setTime(AGE_MS);

  await fillForAMinute({ evictUnusedAfterMs: undefined });

  expect(await world.outcome(unused)).toBe("valid");
});

it("deletes nothing in spikes of less than a minute", async () => {
  await crawl(10);
  await world.setTime(AGE_MS);
  const { pass } = await startEvicting();

  for (let spike = 0; spike < 2; spike += 1) {
    await fillTo(harness.redis, LIMIT, 0.9);
    await pass(1_000);
    await pass(58_000);
    await harness.redis.del(await harness.redis.keys("ballast:*"));
    await pass(0);
    await pass(1_000);
  }

  expect((await size()).liveSessions).toBe(10);
});

it("deletes the oldest and no more than needed, with six instances and in a later spike", async () => {
  const oldest = await visit();
  await world.setTime(1);
  for (let batch = 0; batch < 15; batch += 1) await crawl(200);
  await world.setTime(2);
  const newest = await visit();
  await world.setTime(AGE_MS + 2);
  const pass = await startFleet();
  await fillTo(harness.redis, LIMIT, 0.8);
  await pass(1_000);

  await pass(60_000);

  expect(await share()).toBeGreaterThan(0.76);
  expect([await world.outcome(oldest), await world.outcome(newest)]).toEqual([
    "not-found",
    "valid",
  ]);
  await visit();

  await fillTo(harness.redis, LIMIT, 0.95);
  const { evictedSessions } = await size();
  await pass(30_000);
  expect(await size()).toMatchObject({ evictedSessions });
});

it("takes a quarter of the log at once, and then half of it in ten minutes", async () => {
  await crawl(200);
  await world.setTime(AGE_MS);

  const { pass } = await fillForAMinute({ logRetention: 200 });
  expect((await size()).logEvents).toBe(50);

  await pass(60_000);
  expect((await size()).logEvents).toBe(60);
});

it("returns to sessions that were too young", async () => {
  const unused = await visit();
  const { pass } = await fillForAMinute();

  await world.setTime(AGE_MS);
  await pass(1_000);

  expect(await world.outcome(unused)).toBe("not-found");
});

describe("idle sessions", () => {
  const policy = { idleTimeoutMs: DAY_MS, absoluteTimeoutMs: DAY_MS };
  const BOTH = { evictIdleAfterMs: IDLE_MS };
  const ALONE = { ...BOTH, evictUnusedAfterMs: undefined };
  /** The touch interval, and the time for a cache's report. */
  const LAG_MS = 75_000;

  /** Creates a session that has served a second request. */
  async function followRedirect() {
    const visitor = await visit({ policy });
    await world.touch(visitor);
    return visitor;
  }

  function followRedirects(length: number) {
    return Promise.all(Array.from({ length }, followRedirect));
  }

  async function evicted(): Promise<number | undefined> {
    return (await size()).evictedSessions;
  }

  async function removeBallast(): Promise<void> {
    await harness.redis.del(await harness.redis.keys("ballast:*"));
  }

  it.each([
    ["alone", ALONE],
    ["beside that for unused sessions", BOTH],
  ])("go with their setting %s, but no active or user's session does", async (_, options) => {
    const user = await world.create({ policy });
    const cart = await visit({ policy, labelDigest: "label" });
    const [rotated, rotatedLate] = [await visit({ policy }), await visit({ policy })];
    const [touched, updated, reported] = [
      await followRedirect(),
      await followRedirect(),
      await followRedirect(),
    ];
    await world.update(cart);
    await world.rotate(rotated, "periodic");
    await world.touch(rotatedLate);
    await visit({ policy, imported: { mappingKey: "m", keepMs: DAY_MS, unusedMs: 0 } });
    await visit({ policy });
    await followRedirects(6);
    await world.setTime(IDLE_MS);
    await world.touch(touched);
    await world.update(updated);
    await world.rotate(rotatedLate, "periodic");
    await world.report([{ ...reported, idleForMs: IDLE_MS / 2 }]);
    await world.setTime(IDLE_MS + LAG_MS);
    await visit({ policy });
    const head = await world.head();

    await fillForAMinute(options);

    expect(await size()).toMatchObject({ evictedSessions: 10, liveSessions: 6, storedSessions: 6 });
    expect(await world.outcome(cart)).toBe("not-found");
    for (const kept of [user, touched, updated, reported, rotatedLate])
      expect(await world.state(kept)).toBe("active");
    const events = (await world.events(head)).map(({ kind, target }) => `${kind} ${target.kind}`);
    expect(events).toEqual(Array(10).fill("changed session"));
    expect(await harness.redis.keys("*}:l:*")).toEqual([]);
  });

  it("stay with only the setting for unused sessions", async () => {
    await followRedirects(10);
    await world.setTime(DAY_MS - 1);

    await fillForAMinute();

    expect(await evicted()).toBe(0);
  });

  it("stay while activity may be unrecorded or unreported", async () => {
    const visitor = await visit({ policy: { ...policy, touchIntervalMs: 600_000 } });
    await world.setTime(599_999);
    await world.touch(visitor);
    // The minute of pressure ends a second before the touch interval and the report's time.
    await world.setTime(IDLE_MS + 554_000);
    const { pass } = await fillForAMinute(BOTH);
    expect(await evicted()).toBe(0);

    await pass(6_000);

    expect(await evicted()).toBe(1);
  });

  it("stay below 80 %, and in refusals of less than a minute", async () => {
    await followRedirects(10);
    await world.setTime(2 * IDLE_MS);
    await fillTo(harness.redis, LIMIT, 0.785);
    const { pass } = await startEvicting(BOTH);
    await pass(600_000);

    for (let spike = 0; spike < 2; spike += 1) {
      await harness.redis.config("SET", "maxmemory", Math.round(0.96 * LIMIT));
      await pass(1_000);
      await expect(visit()).rejects.toBeInstanceOf(StoreFullError);
      await pass(58_000);
      await harness.redis.config("SET", "maxmemory", LIMIT);
      await pass(0);
      await pass(16_000);
    }

    expect(await evicted()).toBe(0);
  });

  it("go if the memory hovers around 80 %", async () => {
    await followRedirects(10);
    await world.setTime(2 * IDLE_MS);
    await fillTo(harness.redis, LIMIT, 0.79);
    const { pass } = await startEvicting(BOTH);

    for (let turn = 0; turn <= 12; turn += 1) {
      await harness.redis.config(
        "SET",
        "maxmemory",
        Math.round(LIMIT * (turn % 2 === 1 ? 1 : 0.97)),
      );
      await pass(0);
      await pass(5_100);
    }

    expect(await evicted()).toBe(10);
  });

  it("go down to 77 % with six instances, and again while the crawler goes on", async () => {
    for (let batch = 0; batch < 30; batch += 1) await followRedirects(200);
    await world.setTime(2 * IDLE_MS);
    const pass = await startFleet({ ...BOTH, ...NO_RATE_LIMIT });
    await fillTo(harness.redis, LIMIT, 0.815);
    await pass(1_000);

    await pass(61_000);
    expect(await share()).toBeGreaterThan(0.755);
    await visit();

    await pass(20_000);
    await fillTo(harness.redis, LIMIT, 0.79);
    await pass(1_000);
    expect(await share()).toBeLessThan(0.78);

    await removeBallast();
    await pass(1_000);
    await pass(61_000);
    const before = await evicted();
    await fillTo(harness.redis, LIMIT, 0.785);
    await pass(1_000);
    await pass(61_000);
    expect(await evicted()).toBe(before);
  });

  it.each([
    ["alone", ALONE],
    ["beside that for unused sessions", BOTH],
  ])("stay while an unused session is left, with their setting %s", async (_, options) => {
    await followRedirects(10);
    // The rate limit of another partition lets only fifty go at a time.
    const other = (PARTITION + 1) % PARTITION_COUNT;
    await harness.setNow(other, START_MS);
    await Promise.all(
      Array.from({ length: 110 }, () => visit({ policy, sessionId: mintSessionId(other) })),
    );
    await harness.setNow(other, START_MS + 2 * IDLE_MS);
    await world.setTime(2 * IDLE_MS);

    const { pass } = await fillForAMinute({ ...options, logRetention: 200 });
    expect(await evicted()).toBe(0);
    // Unlike the wait for young sessions, this one has no limit.
    await pass(IDLE_MS);
    expect(await evicted()).toBe(0);

    await pass(300_000);
    expect(await evicted()).toBe(10);
  });

  it("stay while unused sessions that are too young explain the refusals", async () => {
    await followRedirects(10);
    await world.setTime(2 * IDLE_MS);
    for (let batch = 0; batch < 30; batch += 1) await crawl(200);
    await fillTo(harness.redis, LIMIT, 0.815);
    const { pass } = await startEvicting({ ...BOTH, ...NO_RATE_LIMIT });

    for (const ms of [1_000, 61_000, 6_000]) await pass(ms);

    await expect(visit()).rejects.toBeInstanceOf(StoreFullError);
    expect(await evicted()).toBe(0);
  });

  it("stay at 78 % once the refusals are long over", async () => {
    const { pass } = await fillForAMinute(BOTH);
    await removeBallast();
    await fillTo(harness.redis, LIMIT, 0.785);
    for (let turn = 0; turn < 32; turn += 1) await pass(50_000);
    await followRedirects(10);
    await world.setTime(3 * IDLE_MS);

    for (const ms of [1_000, 31_000]) await pass(ms);

    expect(await evicted()).toBe(0);
  });

  it("stay until a paused pass has returned to the unused sessions behind its cursor", async () => {
    const used = await followRedirects(10);
    await world.setTime(AGE_MS);
    // These are first in the queue, and too young when the pass begins.
    await Promise.all(Array.from({ length: 60 }, () => visit({ policy: { idleTimeoutMs: 1e7 } })));
    await harness.redis.hset(harness.keys.head(PARTITION), {
      "evict:score": START_MS + DAY_MS,
      "evict:began": START_MS + AGE_MS,
    });
    await world.setTime(2 * IDLE_MS);

    await fillForAMinute({ ...BOTH, logRetention: 200 });

    expect(await size()).toMatchObject({ evictedSessions: 50 });
    expect(await harness.redis.hget(harness.keys.head(PARTITION), "evict:idle:began")).toBeNull();
    for (const each of used) expect(await world.outcome(each)).toBe("valid");
  });
});
