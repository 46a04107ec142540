// Stores that close with the running test. The default URL is the run's shared Redis.

import { createRedisStore, type RedisStoreOptions } from "#server/store/redis/redis-store.ts";
import type { Store } from "#server/store/store.ts";
import { inject } from "vitest";

import { deployment } from "../../kit/deployment/vitest.ts";
import {
  createRedisHarness,
  type HarnessOptions,
  type RedisHarness,
  storeOptions,
} from "../../kit/redis/harness.ts";
import type { StoreHarness } from "../../kit/store/store-harness.ts";
import { World } from "../contract/world.ts";

export interface WorldFixture {
  readonly harness: RedisHarness;
  readonly world: World;
}

/** Creates a store without starting it. */
export function createStore(url: string, options: Partial<RedisStoreOptions> = {}): Store {
  return deployment.use(createRedisStore(storeOptions(url, options)));
}

export async function startHarness(
  url = inject("redisUrl"),
  options: HarnessOptions = {},
): Promise<RedisHarness> {
  const harness = await createRedisHarness(url, options);
  if ((options.adminUrl ?? url) === inject("redisUrl")) return deployment.use(harness);
  // A private Redis may be frozen or dead by the end of the test, so its keys are not deleted.
  deployment.defer(async () => {
    await harness.store.close();
    harness.redis.disconnect();
  });
  return harness;
}

/** Starts a store whose test partition has a manual clock. */
export async function openWorld(url?: string, options?: HarnessOptions): Promise<WorldFixture> {
  const harness = await startHarness(url, options);
  return { harness, world: await World.open(() => Promise.resolve(harness)) };
}

/** Starts a store, and leaves the partition's clock as it is. */
export async function joinWorld(url?: string, options?: HarnessOptions): Promise<WorldFixture> {
  const harness = await startHarness(url, options);
  return { harness, world: await World.join(harness) };
}

/** Wraps a store in the harness that `World` needs, for tests that do not control time. */
export function harnessOf(store: Store): StoreHarness {
  return {
    store,
    setNow: () => Promise.resolve(),
    elapse: () => Promise.resolve(),
    recoveryDigest: () => Promise.resolve(undefined),
    openGeneration: () => Promise.resolve(),
    close: () => Promise.resolve(),
  };
}
