// Redis only: several instances sweep revoked sessions, and one of them stops.

import { beforeEach, describe, expect, it } from "vitest";

import type { RedisHarness } from "../../kit/redis/harness.ts";
import { liveCount, PARTITION, type World } from "../contract/world.ts";
import { openWorld, startHarness } from "./fixtures.ts";

let harness: RedisHarness;
let other: RedisHarness;
let world: World;

beforeEach(async () => {
  ({ harness, world } = await openWorld());
  other = await startHarness(undefined, { namespace: harness.namespace });
  await Promise.all(
    Array.from({ length: 400 }, () => world.create({ policy: { maxSessionsPerSubject: 0 } })),
  );
  await world.revokeTenant();
});

describe("a sweep", () => {
  it("is continued by another instance after one stops", async () => {
    const first = await harness.store.sessions.sweep(PARTITION, 0);
    await harness.store.close();

    let swept = 0;
    for (let left: number | undefined = 0; left !== undefined;) {
      const step = await other.store.sessions.sweep(PARTITION, 0);
      swept += step.swept;
      left = step.nextInMs;
    }

    expect(first.swept).toBeGreaterThan(0);
    expect(first.swept + swept).toBe(400);
    expect(await liveCount(other)).toBe(0);
    await harness.store.start();
  });

  it("pauses for all instances for as long as the last step requested", async () => {
    await harness.store.sessions.sweep(PARTITION, 5_000);

    const step = await other.store.sessions.sweep(PARTITION, 0);

    expect(step.swept).toBe(0);
    expect(step.nextInMs).toBeGreaterThan(0);
    expect(step.nextInMs).toBeLessThanOrEqual(5_000);
  });

  it("does not wait for a time that a faulty clock left in the future", async () => {
    await harness.store.sessions.sweep(PARTITION, 3_600_000);

    expect((await other.store.sessions.sweep(PARTITION, 0)).swept).toBeGreaterThan(0);
  });

  it("restarts in a new generation, because a cursor is valid in only one Redis process", async () => {
    const head = harness.keys.head(PARTITION);
    await harness.store.sessions.sweep(PARTITION, 0);
    // This is the state after a step that has scanned nearly everything.
    const [generation, , again, instant] = String(await harness.redis.hget(head, "settling")).split(
      " ",
    );
    await harness.redis.hset(head, "settling", [generation, "511", again, instant].join(" "));
    await harness.openGeneration(PARTITION, { lostEvents: 0 });

    while ((await other.store.sessions.sweep(PARTITION, 0)).nextInMs !== undefined);

    expect(await liveCount(other)).toBe(0);
  });
});
