// The store contract on the stand-in for Redis Enterprise.

import { beforeAll, describe } from "vitest";

import { suiteDeployment } from "../../../kit/deployment/vitest.ts";
import { EnterpriseRedis } from "../../../kit/redis/enterprise.ts";
import { createRedisHarness } from "../../../kit/redis/harness.ts";
import type { CreateHarness } from "../../../kit/store/store-harness.ts";
import { describeRevocationLog, describeSessionStore } from "../../contract/store.contract.ts";
import { enterprise } from "./fixtures.ts";

// The harness sets clocks through one connection, so the cluster has a single shard.
describe.each(["redis", "redis+cluster"])("on Redis Enterprise with %s://", (scheme) => {
  const suite = suiteDeployment();
  let url: string;

  beforeAll(async () => {
    ({ url } = await (await EnterpriseRedis.start(suite)).endpoint());
  });

  const createHarness: CreateHarness = async function createHarness(options) {
    return await createRedisHarness(url.replace("redis", scheme), {
      adminUrl: url,
      pubSub: true,
      enterprise,
      ...options,
    });
  };

  describeSessionStore("enterprise", createHarness);
  describeRevocationLog("enterprise", createHarness);
});
