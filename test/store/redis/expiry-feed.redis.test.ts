// Tests the ways in which only Redis can lose expiries (P-130).

import { beforeEach, expect, inject, it } from "vitest";

import { createRedisHarness, type RedisHarness, scanKeys } from "../../kit/redis/harness.ts";
import { dumpKeys, rollBackTo } from "../../kit/redis/snapshots.ts";
import { ExpiryFollower } from "../contract/expiry-follower.ts";
import { PARTITION, World } from "../contract/world.ts";

const policy = { idleTimeoutMs: 1_000, recoveryWindowMs: 0 };

let harness: RedisHarness;
let world: World;
let follower: ExpiryFollower;

beforeEach(async () => {
  harness = await createRedisHarness(inject("redisUrl"));
  world = await World.open(() => Promise.resolve(harness));
  follower = await ExpiryFollower.start(world.store, "acme");
  return async () => {
    await world.close();
  };
});

it("reports a record that Redis deleted before the reaper saw it", async () => {
  const { sessionId } = await world.create({ policy });
  await harness.redis.pexpireat(harness.keys.session(PARTITION, sessionId), 1);

  await world.reapAt(1_000);

  expect([await follower.read(), await follower.read()]).toEqual([["MISSING"], []]);
});

it("reports a restore that keeps the log's head, although the trail has grown again", async () => {
  const older = await dumpKeys(harness.redis, harness.namespace);
  const { sessionId: lost } = await world.create({ policy });
  await world.reapAt(1_000);
  expect(await follower.read()).toEqual([lost]);
  const head = await world.head();

  await rollBackTo(harness, older);
  const { sessionId } = await world.create({ policy });
  await world.reapAt(5_000);

  expect(await follower.read()).toEqual(["NEW_GENERATION", sessionId]);
  expect(await world.head()).toEqual(head);
});

it("reports a trail that was deleted by hand", async () => {
  await world.create({ policy });
  await world.reapAt(1_000);

  await harness.redis.del(harness.keys.head(PARTITION).replace(/head$/, "a:expired"));

  expect(await follower.read()).toEqual(["MISSING"]);
});

it("reports that all data was deleted", async () => {
  await harness.redis.del(...(await scanKeys(harness.redis, harness.namespace)));

  expect(await follower.read()).toEqual(Array<string>(16).fill("NEW_GENERATION"));
});
