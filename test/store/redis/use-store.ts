import { createRedisStore, type RedisStoreOptions } from "#server/store/redis/redis-store.js";
import { afterAll, inject } from "vitest";

import { freshNamespace } from "../../kit/deployment/deployment.js";
import { storeUnderTest } from "../../kit/store/wrapped-store.js";

/**
 * Makes the tests that this file imports from test/api use the shared Redis, until the file ends.
 * Each authority gets its own namespace, unless `overrides` has one.
 */
export function useRedisStore(overrides: Partial<RedisStoreOptions> = {}): void {
  const original = storeUnderTest.create;
  storeUnderTest.create = (options) =>
    createRedisStore({
      ...options,
      url: inject("redisUrl"),
      namespace: freshNamespace(),
      dangerousRedis: true,
      ...overrides,
    });
  afterAll(() => {
    storeUnderTest.create = original;
  });
}
