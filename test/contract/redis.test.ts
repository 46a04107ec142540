import { beforeAll, inject } from "vitest";

import { createRedisHarness } from "../../fixtures/redis-harness.js";
import type { CreateHarness } from "../../fixtures/store-harness.js";
import { withLeastRights } from "../support/least-rights.js";
import { describeRevocationLog } from "./revocation-log.contract.js";
import { describeSessionStore } from "./session-store.contract.js";

// With a user that has the documented rights and no others, so that none of them is missing.
let url: string;

beforeAll(async () => {
  url = await withLeastRights(inject("redisUrl"));
});

// With Pub/Sub: the contract has cases for notifications.
const createHarness: CreateHarness = async function createHarness(options) {
  return await createRedisHarness(url, {
    pubSub: true,
    adminUrl: inject("redisUrl"),
    ...options,
  });
};

describeSessionStore("redis", createHarness);
describeRevocationLog("redis", createHarness);
