// Redis only: the eviction of unused anonymous sessions.

import { randomUUID } from "node:crypto";

import { mintSessionId } from "#server/session/token.js";
import { beforeEach, expect, it } from "vitest";

import { deployment } from "../../kit/deployment/vitest.js";
import { startRestrictedRedis } from "../../kit/redis/acl.js";
import type { HarnessOptions, RedisHarness } from "../../kit/redis/harness.js";
import { fillTo, steadyLuaMemory, usedBytes } from "../../kit/redis/memory.js";
import { PARTITION, type World } from "../contract/world.js";
import { openWorld } from "./fixtures.js";
import { startTrimmer } from "./trim-rounds.js";

const LIMIT = 32 * 2 ** 20;
const AGE_MS = 900_000;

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

function visit(options: Parameters<World["create"]>[0] = {}) {
  return world.create({ subject: "", sessionId: mintSessionId(PARTITION), ...options });
}

function crawl(length: number) {
  return Promise.all(Array.from({ length }, () => visit()));
}

async function size() {
  return (await harness.store.measure())[PARTITION] ?? expect.fail("no partition");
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
  const fleet = await Promise.all(Array.from({ length: 6 }, () => startEvicting()));
  async function pass(ms: number): Promise<void> {
    await Promise.all(fleet.map((each) => each.pass(ms)));
  }
  await fillTo(harness.redis, LIMIT, 0.8);
  await pass(1_000);

  await pass(60_000);

  expect((await usedBytes(harness.redis)) / LIMIT).toBeGreaterThan(0.76);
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
