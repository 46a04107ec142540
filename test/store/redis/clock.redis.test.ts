// Redis only: a partition's time across instances, restarts and a full disk (R6, F-24).

import { beforeEach, describe, expect, it } from "vitest";

import { deployment } from "../../kit/deployment/vitest.ts";
import type { RedisHarness } from "../../kit/redis/harness.ts";
import { freshDigest, PARTITION, START_MS, type World } from "../contract/world.ts";
import { joinWorld, openWorld } from "./fixtures.ts";

const IDLE = { idleTimeoutMs: 60_000 };
const HOUR_MS = 3_600_000;

let harness: RedisHarness;
let world: World;

beforeEach(async () => {
  ({ harness, world } = await openWorld());
});

/** Starts another authority instance on the same data. */
async function startOther(): Promise<World> {
  return (await joinWorld(undefined, { namespace: harness.namespace })).world;
}

async function storedMs(): Promise<number> {
  const stored = await harness.redis.hget(harness.keys.head(PARTITION), "now");
  return Number(stored) - START_MS;
}

describe("an instance that starts after the clock was set back", () => {
  it("reports a session as expired if another instance did", async () => {
    const session = await world.create({ policy: IDLE });
    await world.setTime(60_000);
    await world.validate({ ...session, tokenDigest: freshDigest() });
    await world.setTime(-HOUR_MS);
    expect(await world.outcome(session)).toBe("expired-idle");

    expect(await (await startOther()).outcome(session)).toBe("expired-idle");
  });

  it("reports a token as rotated if another instance reported the end of its grace period", async () => {
    const session = await world.create({ policy: { rotationGraceMs: 30_000 } });
    await world.rotate(session, "periodic");
    await world.setTime(30_000);
    await world.head();
    await world.setTime(0);
    expect(await world.outcome(session)).toBe("rotated");

    expect(await (await startOther()).outcome(session)).toBe("rotated");
  });

  it("continues from the time that a pull stored", async () => {
    const session = await world.create({ policy: IDLE });
    await world.setTime(60_000);
    await world.head();
    await world.setTime(0);
    await world.head();

    expect(await (await startOther()).outcome(session)).toBe("expired-idle");
  });
});

describe("two instances", () => {
  it("do not delay a deadline for each other", async () => {
    const session = await world.create({ policy: IDLE });
    const other = await startOther();
    await other.head();
    await world.setTime(-HOUR_MS);
    await world.elapse(60_100);
    await world.head();

    expect(await other.outcome(session)).toBe("expired-idle");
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
  it("revives no session if its clock is set back, J-18", async () => {
    const server = await deployment.startRedis();
    const { world: there } = await openWorld(server.url);
    const session = await there.create({ policy: IDLE });
    await there.setTime(60_000);
    await there.head();
    await there.setTime(0);
    await server.failSaving();

    expect(await there.outcome(session)).toBe("expired-idle");
  });
});
