// Redis only: a search whose place was in the memory of another process, and the length of a script.

import { beforeEach, expect, it } from "vitest";

import type { RedisHarness } from "../../kit/redis/harness.js";
import { PARTITION, type World } from "../contract/world.js";
import { openWorld } from "./fixtures.js";

let harness: RedisHarness;
let world: World;

beforeEach(async () => {
  ({ harness, world } = await openWorld());
});

it("begins anew where another Redis took over that no replica has pulled from yet", async () => {
  const sessions = await Promise.all(
    Array.from({ length: 200 }, () => world.create({ policy: { maxSessionsPerSubject: 0 } })),
  );
  const filter = { tenantId: undefined, state: undefined, createdBeforeMs: undefined };
  const query = { partition: PARTITION, filter: { ...filter, dataContains: [] }, limit: 50 };
  let { next: after } = await world.store.sessions.find({ ...query, after: undefined });

  // As a promotion leaves it: the data is the same, and its run is not the one that wrote it.
  await harness.redis.hset(harness.keys.head(PARTITION), "rid", "0".repeat(40));
  const found = new Set<string>();
  while (after !== undefined) {
    const step = await world.store.sessions.find({ ...query, after });
    for (const { sessionId } of step.records) found.add(sessionId);
    after = step.next;
  }

  expect([...found].sort()).toEqual(sessions.map(({ sessionId }) => sessionId).sort());
});

it("reads a few sessions in one step, also where none matches", async () => {
  for (let made = 0; made < 300; made += 1) await world.create({ subject: "" });
  const filter = { tenantId: undefined, state: undefined, createdBeforeMs: 1, dataContains: [] };

  const step = await world.store.sessions.find({
    partition: PARTITION,
    filter,
    limit: 50,
    after: undefined,
  });

  expect(step.read).toBeLessThan(100);
});
