// The store contract on the stand-in for Redis Enterprise.

import { beforeAll, describe } from "vitest";

import { suiteDeployment } from "../../../kit/deployment/vitest.js";
import { EnterpriseRedis } from "../../../kit/redis/enterprise.js";
import { createRedisHarness } from "../../../kit/redis/harness.js";
import type { CreateHarness } from "../../../kit/store/store-harness.js";
import { describeRevocationLog, describeSessionStore } from "../../contract/store.contract.js";
import { enterprise } from "./fixtures.js";

describe("on Redis Enterprise", () => {
  const suite = suiteDeployment();
  let url: string;

  beforeAll(async () => {
    ({ url } = await (await EnterpriseRedis.start(suite)).endpoint());
  });

  const createHarness: CreateHarness = async function createHarness(options) {
    return await createRedisHarness(url, { pubSub: true, enterprise, ...options });
  };

  describeSessionStore("enterprise", createHarness);
  describeRevocationLog("enterprise", createHarness);
});
