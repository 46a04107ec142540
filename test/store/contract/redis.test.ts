import { beforeAll, inject } from "vitest";

import { withLeastPrivilege } from "../../kit/redis/acl.js";
import { createRedisHarness } from "../../kit/redis/harness.js";
import { loadScriptsOnce } from "../../kit/redis/load-scripts-once.js";
import type { CreateHarness } from "../../kit/store/store-harness.js";
import { describeRevocationLog, describeSessionStore } from "./store.contract.js";

loadScriptsOnce();

// Run as a Redis user with exactly the documented permissions, to prove that they are sufficient.
let url: string;

beforeAll(async () => {
  url = await withLeastPrivilege(inject("redisUrl"));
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
