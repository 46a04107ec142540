// Redis only: once their retention has ended, events and audit entries are in no key's bytes. The
// store's user has only the documented permissions.

import { systemClock } from "#server/base/clock.ts";
import { inspectAuditTrail } from "#server/store/redis/doctor/audit-trail.ts";
import type { RedisStoreOptions } from "#server/store/redis/redis-store.ts";
import { TRIM_DELAY_MS } from "#server/store/revocation-log.ts";
import { describe, expect, it } from "vitest";

import { suiteDeployment } from "../../kit/deployment/vitest.ts";
import { startRestrictedRedis } from "../../kit/redis/acl.ts";
import type { RedisHarness } from "../../kit/redis/harness.ts";
import { dumpKeys, rollBackTo } from "../../kit/redis/snapshots.ts";
import { eventually } from "../../kit/time/eventually.ts";
import { appendDenied, AUDIT, readTrail } from "../contract/audit-helpers.ts";
import { PARTITION, START_MS, type World } from "../contract/world.ts";
import { openWorld } from "./fixtures.ts";

const RETENTION_MS = 60_000;
const DUE_MS = RETENTION_MS + TRIM_DELAY_MS;
const NAME = "ada@example.org";

const redis = suiteDeployment().use(await startRestrictedRedis());

async function open(options: Partial<RedisStoreOptions> = {}): Promise<[World, RedisHarness]> {
  const { harness, world } = await openWorld(redis.url, {
    adminUrl: redis.server.url,
    logRetentionMs: RETENTION_MS,
    auditRetentionMs: RETENTION_MS,
    ...options,
  });
  // A compressed dump could hide the name.
  await harness.redis.config("SET", "rdbcompression", "no");
  return [world, harness];
}

/** Lists the keys, without their prefix, whose dump contains the name. */
async function keysWithName(harness: RedisHarness): Promise<readonly string[]> {
  return [...(await dumpKeys(harness.redis, harness.namespace))]
    .filter(([, bytes]) => bytes.includes(NAME))
    .map(([key]) => key.replace(/^.*\}:/, ""))
    .sort();
}

async function appendEvents(world: World, count: number): Promise<void> {
  await Promise.all(Array.from({ length: count }, () => world.revokeSubject()));
}

describe("the revocation log", () => {
  it("keeps no byte of an aged event beside a later one, even if Redis is full", async () => {
    const [world, harness] = await open();
    await world.reapAt(0);
    await world.revokeSubject({ subject: NAME });
    await world.setTime(RETENTION_MS);
    await world.revokeSubject();
    expect(await keysWithName(harness)).toEqual(["log"]);
    await world.setTime(DUE_MS);

    await harness.redis.config("SET", "maxmemory", "1");
    await world.store.sessions
      .reap(PARTITION, 1)
      .finally(() => harness.redis.config("SET", "maxmemory", "0"));

    expect(await keysWithName(harness)).toEqual([]);
    expect(await world.events({ ...world.start, sequence: 1 })).toHaveLength(1);
  });

  it("removes the bytes of an event that log_events has trimmed, at that event's time", async () => {
    const [world, harness] = await open({ logRetention: 3 });
    await world.revokeSubject({ subject: NAME });
    await world.reapAt(0);
    await world.setTime(RETENTION_MS);
    await appendEvents(world, 3);
    expect(await keysWithName(harness)).toEqual(["log"]);

    await world.reapAt(DUE_MS);

    expect(await keysWithName(harness)).toEqual([]);
    expect(await world.events({ ...world.start, sequence: 1 })).toHaveLength(3);
  });

  it("does not shorten a log that log_events keeps younger than the retention", async () => {
    const [world] = await open({ logRetention: 1_100 });
    for (let step = 0; step <= 5; step += 1) {
      await world.setTime((step * DUE_MS) / 4);
      await appendEvents(world, 1_100);
      await world.reapAt((step * DUE_MS) / 4);

      expect(await world.events({ ...world.start, sequence: step * 1_100 })).toHaveLength(1_100);
    }
  });

  it("gives events from before the upgrade the full retention", async () => {
    const [world, harness] = await open();
    await world.revokeSubject({ subject: NAME });

    for (const atMs of [10 * DUE_MS, 11 * DUE_MS - 1]) await world.reapAt(atMs);
    expect(await world.events()).toHaveLength(1);
    await world.reapAt(11 * DUE_MS);
    expect(await keysWithName(harness)).toEqual([]);
  });

  it("ages an event that was replayed after a failover from the time of the replay", async () => {
    const [world, harness] = await open();
    await world.reapAt(0);
    const session = await world.create({ subject: "alice" });
    await world.setTime(1_000);
    const older = await dumpKeys(harness.redis, harness.namespace);
    await world.revokeSubject();
    await rollBackTo(harness, older);
    await world.setTime(2_000);
    await world.openGeneration();
    const start = { ...(await world.head()), sequence: 0 };

    await world.reapAt(2_000 + DUE_MS - 1);
    expect(await world.events(start)).toMatchObject([{ atMs: START_MS + 2_000 }]);
    await world.reapAt(2_000 + DUE_MS);
    expect((await world.store.log.pull(PARTITION, start, 1)).verdict).toBe("too-old");
    expect(await world.outcome(session)).toBe("revoked");
  });
});

describe("the audit trails", () => {
  async function verify({ redis: client, keys }: RedisHarness, atMs: number): Promise<string> {
    const clock = { ...systemClock, wallMs: () => START_MS + atMs };
    return JSON.stringify(await inspectAuditTrail(client, { keys, clock }));
  }

  it("all age on an idle partition with a stuck exporter, and still verify", async () => {
    const [world, harness] = await open();
    await world.create({ tenantId: NAME, audit: AUDIT, policy: { idleTimeoutMs: 1_000 } });
    await appendDenied(world, ["d"], { tenantId: NAME });
    await world.reapAt(2_000);
    for (const stream of ["audit", "denied", "expired"] as const) {
      const step = { partition: PARTITION, stream, exporter: "stuck", limit: 10 };
      await world.store.audit.export({ ...step, claimMs: 10 * DUE_MS, written: undefined });
    }
    const trails = ["a:audit", "a:denied", "a:expired"];
    expect(await keysWithName(harness)).toEqual(expect.arrayContaining(trails));

    await world.reapAt(2_001 + RETENTION_MS);

    const keys = await harness.redis.keys(`${harness.namespace}*:a:*`);
    expect(keys).toEqual([]);
    expect(await verify(harness, DUE_MS)).toMatch("intact");
  });

  it("still report a trail that was deleted by hand after an earlier one aged out", async () => {
    const [world, harness] = await open();
    await appendDenied(world, ["aged"]);
    await world.reapAt(DUE_MS);
    await appendDenied(world, ["deleted"]);

    await harness.redis.del(await harness.redis.keys(`${harness.namespace}*:a:*`));

    expect(await verify(harness, DUE_MS)).toMatch("breaks");
  });

  it("lose a large backlog in one round of the reaper", async () => {
    const [world, harness] = await open({ reapIntervalMs: 1_000 });
    const eventIds = Array.from({ length: 50 }, (_, index) => `d${index}`);
    for (let batch = 0; batch < 60; batch += 1)
      await appendDenied(world, eventIds, { tenantId: NAME });
    await world.setTime(RETENTION_MS);
    await appendDenied(world, ["young", "younger"]);
    await world.setTime(DUE_MS);

    await world.elapse(1_200);

    await eventually(async () => (await readTrail(world, "denied")).length === 2);
    expect(await keysWithName(harness)).toEqual([]);
    expect(await verify(harness, DUE_MS)).toMatch("intact (2 entries");
  });
});
