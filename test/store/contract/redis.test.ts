import { beforeAll, inject } from "vitest";

import { withLeastPrivilege } from "../../kit/redis/acl.ts";
import { createRedisHarness } from "../../kit/redis/harness.ts";
import { loadScriptsOnce } from "../../kit/redis/load-scripts-once.ts";
import type { CreateHarness } from "../../kit/store/store-harness.ts";
import { describeRevocationLog, describeSessionStore } from "./store.contract.ts";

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
