import { beforeAll, inject } from "vitest";

import { withLeastRights } from "../../kit/least-rights.js";
import { createRedisHarness } from "../../kit/redis-harness.js";
import type { CreateHarness } from "../../kit/store-harness.js";
import { describeRevocationLog } from "./revocation-log.contract.js";
import { describeSessionStore } from "./session-store.contract.js";

// Run as a Redis user with exactly the documented permissions, to prove that they are sufficient.
let url: string;

beforeAll(async () => {
  url = await withLeastRights(inject("redisUrl"));
});

// Enable Pub/Sub, because the contract tests notifications.
const createHarness: CreateHarness = async function createHarness(options) {
  return await createRedisHarness(url, {
    pubSub: true,
    adminUrl: inject("redisUrl"),
    ...options,
  });
};

describeSessionStore("redis", createHarness);
describeRevocationLog("redis", createHarness);
