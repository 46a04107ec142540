// Redis only: the time of a partition across replicas, restarts and a full disk (R6, F-24).

import { mkdirSync } from "node:fs";

import { afterEach, beforeEach, describe, expect, inject, it } from "vitest";

import { createRedisHarness, type RedisHarness } from "../../kit/redis/harness.js";
import { startRedisServer } from "../../kit/redis/start-redis.js";
import { eventually } from "../../kit/time/eventually.js";
import { freshDigest, PARTITION, START_MS, World } from "../contract/world.js";

const IDLE = { idleTimeoutMs: 60_000 };
const HOUR_MS = 3_600_000;

let harness: RedisHarness;
let world: World;

beforeEach(async () => {
  harness = await createRedisHarness(inject("redisUrl"));
  world = await World.open(async () => await Promise.resolve(harness));
});

afterEach(async () => {
  await world.close();
});

/** Another replica on the same data, which was told nothing before. */
async function withReplica<T>(use: (other: World) => Promise<T>): Promise<T> {
  const { namespace } = harness;
  const other = await createRedisHarness(inject("redisUrl"), { namespace });
  try {
    return await use(await World.join(other));
  } finally {
    await other.store.close();
    other.redis.disconnect();
  }
}

async function storedMs(): Promise<number> {
  const stored = await harness.redis.hget(harness.keys.head(PARTITION), "now");
  return Number(stored) - START_MS;
}

describe("a replica that starts after the clock was set back", () => {
  it("answers as expired what another one answered so", async () => {
    const session = await world.create({ policy: IDLE });
    await world.setTime(60_000);
    await world.validate({ ...session, tokenDigest: freshDigest() });
    await world.setTime(-HOUR_MS);
    expect(await world.outcome(session)).toBe("expired-idle");

    expect(await withReplica(async (other) => await other.outcome(session))).toBe("expired-idle");
  });

  it("answers a token as rotated whose grace another one told was over", async () => {
    const session = await world.create({ policy: { rotationGraceMs: 30_000 } });
    await world.rotate(session, "periodic");
    await world.setTime(30_000);
    await world.head();
    await world.setTime(0);
    expect(await world.outcome(session)).toBe("rotated");

    expect(await withReplica(async (other) => await other.outcome(session))).toBe("rotated");
  });

  it("goes on from the time that a pull stored", async () => {
    const session = await world.create({ policy: IDLE });
    await world.setTime(60_000);
    await world.head();
    await world.setTime(0);
    await world.head();

    expect(await withReplica(async (other) => await other.outcome(session))).toBe("expired-idle");
  });
});

describe("two replicas", () => {
  it("hold no deadline up for each other", async () => {
    const session = await world.create({ policy: IDLE });
    await withReplica(async (other) => {
      await other.head();
      await world.setTime(-HOUR_MS);
      await world.elapse(60_100);
      await world.head();

      expect(await other.outcome(session)).toBe("expired-idle");
    });
  });
});

describe("the stored time", () => {
  it("is written by a pull when it is a second old, and not more often", async () => {
    await world.create();
    await world.elapse(1_000);
    await world.head();
    expect(await storedMs()).toBe(0);

    await world.elapse(10);
    await world.head();

    expect(await storedMs()).toBe(1_008);
  });
});

describe("a Redis that cannot write to its disk", () => {
  it("revives nothing where its clock is set back, J-18", async () => {
    const server = await startRedisServer({ config: { dbfilename: "in-the-way" } });
    const full = await createRedisHarness(server.url);
    const there = await World.open(async () => await Promise.resolve(full));
    try {
      const session = await there.create({ policy: IDLE });
      await there.setTime(60_000);
      await there.head();
      await there.setTime(0);
      mkdirSync(`${server.folder}/in-the-way/x`, { recursive: true });
      await full.redis.config("SET", "stop-writes-on-bgsave-error", "yes");
      await full.redis.config("SET", "save", "3600 1");
      await full.redis.bgsave();
      await eventually(async () =>
        (await full.redis.info("persistence")).includes("rdb_last_bgsave_status:err"),
      );

      expect(await there.outcome(session)).toBe("expired-idle");
    } finally {
      await full.store.close();
      full.redis.disconnect();
      await server.close();
    }
  });
});
