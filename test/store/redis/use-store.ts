import { createRedisStore, type RedisStoreOptions } from "#server/store/redis/redis-store.ts";
import { afterAll, describe, inject } from "vitest";

import { freshNamespace } from "../../kit/deployment/deployment.ts";
import { ROOT } from "../../kit/process/child.ts";
import { loadScriptsOnce } from "../../kit/redis/load-scripts-once.ts";
import { storeUnderTest } from "../../kit/store/wrapped-store.ts";

/**
 * Makes the tests that this file imports from test/api use the shared Redis, until the file ends.
 * Each authority gets its own namespace, unless `overrides` has one.
 */
export function useRedisStore(overrides: Partial<RedisStoreOptions> = {}): void {
  loadScriptsOnce();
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

/**
 * Adds the tests of these files of test/api to the current file. Each file gets its own suite, so
 * that its hooks and authority instances do not burden the other files' tests.
 */
export function describeApiTests(...names: readonly string[]): void {
  describe.each(names)("api/%s", async (name) => {
    // The query makes it another module. A worker that has run the file would not evaluate it again.
    await import(`${ROOT}test/api/${name}.test.ts?redis`);
  });
}
