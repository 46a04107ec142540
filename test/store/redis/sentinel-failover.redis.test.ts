// Redis only: Sentinels promote a replica while sessions begin and end (J-06).

import { systemClock } from "#server/base/clock.js";
import { afterEach, beforeEach, describe, expect, it } from "vitest";

import { createRedisHarness, type RedisHarness } from "../../kit/redis/harness.js";
import { SentinelDeployment } from "../../kit/redis/sentinel.js";
import { eventually } from "../../kit/time/eventually.js";
import { World } from "../contract/world.js";
import { SessionLoad } from "./session-load.js";

describe("Redis behind three Sentinels", () => {
  let deployment: SentinelDeployment;
  let harness: RedisHarness;
  let world: World;

  beforeEach(async () => {
    deployment = await SentinelDeployment.start();
    harness = await createRedisHarness(deployment.url, {
      adminUrl: (await deployment.primary()).url,
      clock: systemClock,
      commandTimeoutMs: 1_000,
    });
    world = await World.join(harness);
  });

  afterEach(async () => {
    await harness.store.close();
    harness.redis.disconnect();
    await deployment.stop();
  });

  it("un-revokes nothing where the primary is killed with revocations that no replica has", async () => {
    const old = await deployment.primary();
    const kept = await world.create({ policy: { maxSessionsPerSubject: 0 } });
    const load = SessionLoad.start(world);
    await load.revokeMore();

    const { reach } = await deployment.cutOff(old);
    await load.revokeMore();
    await old.kill();
    reach();
    await eventually(async () => (await deployment.primary()) !== old);
    await load.revokeMore();
    await load.stop();

    expect(load.violations).toEqual([]);
    expect(await load.endedOutcomes()).not.toContain("valid");
    expect(harness.store.health().eventsLost).toBeGreaterThan(0);
    expect(await world.outcome(kept)).toBe("valid");
  });

  it("un-revokes nothing where they replace a primary that is well", async () => {
    const { generation } = await world.head();
    const load = SessionLoad.start(world);
    await load.revokeMore();

    await deployment.failOver();
    await eventually(async () => (await world.head()).generation > generation);
    await load.revokeMore();
    await load.stop();

    expect(load.violations).toEqual([]);
    expect(await load.endedOutcomes()).not.toContain("valid");
  });
});
