import { beforeAll, inject } from "vitest";

import { createRedisHarness } from "../../fixtures/redis-harness.js";
import type { CreateHarness } from "../../fixtures/store-harness.js";
import { withLeastRights } from "../support/least-rights.js";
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
