// Redis only: search cursors across a failover, and the work of one search step.

import { beforeEach, expect, it } from "vitest";

import type { RedisHarness } from "../../kit/redis/harness.ts";
import { PARTITION, SUBJECT, TENANT, type World } from "../contract/world.ts";
import { openWorld } from "./fixtures.ts";

let harness: RedisHarness;
let world: World;

beforeEach(async () => {
  ({ harness, world } = await openWorld());
});

it("restarts after a failover that no instance has pulled from yet", async () => {
  const sessions = await Promise.all(
    Array.from({ length: 200 }, () => world.create({ policy: { maxSessionsPerSubject: 0 } })),
  );
  const filter = { tenantId: undefined, state: undefined, createdBeforeMs: undefined };
  const query = { partition: PARTITION, filter: { ...filter, dataContains: [] }, limit: 50 };
  let { next: after } = await world.store.sessions.find({ ...query, after: undefined });

  // After a promotion, the data is the same but has another server's replication id.
  await harness.redis.hset(harness.keys.head(PARTITION), "rid", "0".repeat(40));
  const found = new Set<string>();
  while (after !== undefined) {
    const step = await world.store.sessions.find({ ...query, after });
    for (const { sessionId } of step.records) found.add(sessionId);
    after = step.next;
  }

  expect([...found].sort()).toEqual(sessions.map(({ sessionId }) => sessionId).sort());
});

it("reads only a few sessions in one step, even if none matches", async () => {
  for (let index = 0; index < 300; index += 1) await world.create({ subject: "" });
  const filter = { tenantId: undefined, state: undefined, createdBeforeMs: 1, dataContains: [] };

  const step = await world.store.sessions.find({
    partition: PARTITION,
    filter,
    limit: 50,
    after: undefined,
  });

  expect(step.read).toBeLessThan(100);
});

it("reads only the records of the subject that it searches for", async () => {
  for (let index = 0; index < 100; index += 1) await world.create({ subject: "" });
  const { sessionId } = await world.create();
  const filter = { state: undefined, createdBeforeMs: undefined, dataContains: [] };

  const step = await world.store.sessions.find({
    ...{ partition: PARTITION, limit: 50, after: undefined },
    filter: { ...filter, tenantId: TENANT, subject: SUBJECT },
  });

  expect(step).toMatchObject({ records: [{ sessionId }], read: 1, next: undefined });
});
