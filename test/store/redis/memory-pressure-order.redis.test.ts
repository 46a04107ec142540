// Redis only: unused sessions are evicted before security history.

import { StoreFullError } from "#server/store/store-error.ts";
import { beforeEach, describe, expect, it } from "vitest";

import { deployment } from "../../kit/deployment/vitest.ts";
import { startRestrictedRedis } from "../../kit/redis/acl.ts";
import type { HarnessOptions, RedisHarness } from "../../kit/redis/harness.ts";
import { fillTo, idleBuffersFreed, steadyLuaMemory, usedBytes } from "../../kit/redis/memory.ts";
import { AUDIT } from "../contract/audit-helpers.ts";
import { PARTITION, START_MS, type World } from "../contract/world.ts";
import { openWorld } from "./fixtures.ts";
import { startTrimmer } from "./trim-rounds.ts";

const LIMIT = 32 * 2 ** 20;
const AGE_MS = 900_000;
const IDLE_MS = 3_600_000;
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

function visit(options: Parameters<World["create"]>[0] = {}) {
  return world.create({ subject: "", policy: { idleTimeoutMs: 0 }, ...options });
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

/** Writes security entries, which take about 8 % of the memory. */
async function writeSecurityHistory(): Promise<void> {
  const user = await world.create({ policy: { idleTimeoutMs: 0 } });
  const change = { audit: AUDIT, data: undefined, idleTimeoutMs: IDLE_MS };
  for (let batch = 0; batch < 18; batch += 1)
    await Promise.all(Array.from({ length: 500 }, () => world.update(user, change)));
}

async function lostSecurityEntries(): Promise<number | undefined> {
  return (await size()).audit.find(({ stream }) => stream === "audit")?.evicted;
}

describe("security history", () => {
  beforeEach(writeSecurityHistory);

  /** Creates unused sessions that take about 8 % of the memory. */
  async function crawlMuch(): Promise<void> {
    for (let batch = 0; batch < 20; batch += 1) await crawl(200);
  }

  async function fillAndWait(level: number, options?: HarnessOptions) {
    const trimmer = await startEvicting({ ...NO_RATE_LIMIT, ...options });
    await idleBuffersFreed();
    await fillTo(harness.redis, LIMIT, level);
    await trimmer.pass(1_000);
    await trimmer.pass(61_000);
    await trimmer.pass(1_000, 6);
    return trimmer;
  }

  it("costs no idle session while it waits", async () => {
    await Promise.all((await crawl(10)).map((each) => world.touch(each)));
    await world.setTime(2 * IDLE_MS);
    await crawlMuch();

    await fillAndWait(0.802, { evictIdleAfterMs: IDLE_MS });

    await expect(visit()).rejects.toBeInstanceOf(StoreFullError);
    expect((await size()).evictedSessions).toBe(0);
  });

  it("costs no idle session if its own eviction needs several rounds", async () => {
    // One round evicts at most half of the entries.
    await writeSecurityHistory();
    await Promise.all((await crawl(10)).map((each) => world.touch(each)));
    await world.setTime(2 * IDLE_MS);

    await fillAndWait(0.87, { evictIdleAfterMs: IDLE_MS });

    expect((await world.tryCreate({ subject: "" })).kind).toBe("created");
    expect((await size()).evictedSessions).toBe(0);
  });

  it("stays while unused sessions go in its place, also below 77 %", async () => {
    await crawlMuch();
    await world.setTime(AGE_MS);

    await fillAndWait(0.768);

    expect(await lostSecurityEntries()).toBe(0);
    expect(await share()).toBeLessThan(0.758);
    expect((await size()).liveSessions).toBeGreaterThan(2_000);
  });

  it("and unused sessions both stay through a spike of less than a minute", async () => {
    await crawl(10);
    await world.setTime(AGE_MS);
    const { pass } = await startEvicting({ evictIdleAfterMs: 60_000 });
    await fillTo(harness.redis, LIMIT, 0.9);
    await pass(1_000);

    await pass(58_000);

    expect([await lostSecurityEntries(), (await size()).evictedSessions]).toEqual([0, 0]);
  });

  it("stays if the unused sessions need several rounds", async () => {
    // The first round ends before it reaches the large sessions.
    await crawlMuch();
    await world.setTime(1);
    for (let count = 0; count < 100; count += 1) await visit({ data: Buffer.alloc(60_000) });
    await world.setTime(AGE_MS + 1);

    await fillAndWait(0.93);

    expect(await lostSecurityEntries()).toBe(0);
    expect(await share()).toBeLessThan(0.76);
  });

  it("goes once no unused session is left, and used ones stay", async () => {
    for (let batch = 0; batch < 8; batch += 1)
      await Promise.all((await crawl(200)).map((each) => world.touch(each)));
    await crawl(10);
    await world.setTime(AGE_MS);

    await fillAndWait(0.775);

    expect(await size()).toMatchObject({ evictedSessions: 10, liveSessions: 1_601 });
    expect(await share()).toBeLessThan(0.76);
  });

  it("waits for unused sessions that are too young", async () => {
    await crawlMuch();
    const { pass } = await fillAndWait(0.805);
    expect([await lostSecurityEntries(), (await size()).evictedSessions]).toEqual([0, 0]);

    await pass(AGE_MS);

    expect(await lostSecurityEntries()).toBe(0);
    expect((await world.tryCreate({ subject: "" })).kind).toBe("created");
  });

  it("does not wait for a few young sessions that could not free enough", async () => {
    await crawl(10);

    await fillAndWait(0.775);

    expect(await share()).toBeLessThan(0.76);
  });

  it("stops waiting if refusals recur for ten minutes beyond the minimum age", async () => {
    await crawlMuch();
    const { pass } = await fillAndWait(0.805);
    // The sessions stay young, as if a crawler replaced each one that reaches the minimum age.
    const script = `for _, key in ipairs(redis.call('KEYS', '*}:s:*')) do
      redis.call('HSET', key, 'created', ARGV[1], 'last', ARGV[1], 'updated', ARGV[1]) end`;
    await harness.redis.eval(script, 0, START_MS + IDLE_MS);
    await pass(AGE_MS + 530_000);
    expect(await lostSecurityEntries()).toBe(0);

    await pass(10_000, 6);

    expect((await world.tryCreate({ subject: "" })).kind).toBe("created");
    expect((await size()).evictedSessions).toBe(0);
  });

  it("waits for the rate limit however long it takes", async () => {
    await crawl(200);
    await world.setTime(AGE_MS);
    const { pass } = await fillAndWait(0.81, { logRetention: 200 });

    await pass(IDLE_MS);

    expect(await lostSecurityEntries()).toBe(0);
    expect((await size()).evictedSessions).toBeGreaterThanOrEqual(100);
  });

  it.each([
    ["too young", 0],
    ["beyond the rate limit", AGE_MS],
  ])("gives way to logins, and only to them, while unused sessions are %s", async (_, ageMs) => {
    await crawlMuch();
    await world.setTime(ageMs);

    await fillAndWait(0.86, { logRetention: 200 });

    expect((await world.tryCreate()).kind).toBe("created");
    await expect(visit()).rejects.toBeInstanceOf(StoreFullError);
  });

  it.each([undefined, IDLE_MS])(
    "does not wait without the setting for unused sessions, if that for idle ones is %s",
    async (evictIdleAfterMs) => {
      await crawlMuch();
      await world.setTime(2 * IDLE_MS);

      await fillAndWait(0.775, { evictUnusedAfterMs: undefined, evictIdleAfterMs });

      expect((await size()).evictedSessions).toBe(0);
      expect(await share()).toBeLessThan(0.76);
    },
  );
});
