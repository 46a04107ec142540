// Redis only: Sentinels promote a replica while sessions are created and revoked (J-06).

import { systemClock } from "#server/base/clock.ts";
import { beforeEach, describe, expect, it } from "vitest";

import { deployment } from "../../kit/deployment/vitest.ts";
import type { RedisHarness } from "../../kit/redis/harness.ts";
import type { SentinelRedis } from "../../kit/redis/start-redis.ts";
import { eventually } from "../../kit/time/eventually.ts";
import type { World } from "../contract/world.ts";
import { joinWorld } from "./fixtures.ts";
import { SessionLoad } from "./session-load.ts";

/**
 * Sentinels that detect a failure together may each vote for themselves, and retry only after ten
 * seconds. So the first one detects it, and the others vote for that one.
 */
const DOWN_AFTER_MS = [1_000, 60_000, 60_000];

describe("Redis behind three Sentinels", () => {
  let redis: SentinelRedis;
  let harness: RedisHarness;
  let world: World;

  beforeEach(async () => {
    redis = await deployment.startRedis({
      topology: "sentinel",
      replicas: 2,
      downAfterMs: DOWN_AFTER_MS,
    });
    ({ harness, world } = await joinWorld(redis.url, {
      adminUrl: (await redis.primary()).url,
      clock: systemClock,
      commandTimeoutMs: 1_000,
    }));
  });

  it("loses no revocation if the primary is killed before replicating it", async () => {
    const old = await redis.primary();
    const survivor = await world.create({ policy: { maxSessionsPerSubject: 0 } });
    const load = SessionLoad.start(world);
    await load.revokeMore();

    const resumeReplicas = await redis.isolate(old);
    await load.revokeMore();
    await old.kill();
    resumeReplicas();
    await eventually(async () => (await redis.primary()) !== old);
    await load.revokeMore();
    await load.stop();

    expect(load.violations).toEqual([]);
    expect(await load.endedOutcomes()).not.toContain("valid");
    expect(harness.store.health().eventsLost).toBeGreaterThan(0);
    expect(await world.outcome(survivor)).toBe("valid");
  });

  it("loses no revocation if they replace a healthy primary", async () => {
    const { generation } = await world.head();
    const load = SessionLoad.start(world);
    await load.revokeMore();

    await redis.failOver();
    await eventually(async () => (await world.head()).generation > generation);
    await load.revokeMore();
    await load.stop();

    expect(load.violations).toEqual([]);
    expect(await load.endedOutcomes()).not.toContain("valid");
  });
});
