import { createRedisStore } from "#server/store/redis/redis-store.js";
import { inject } from "vitest";

import { freshNamespace } from "../../kit/deployment/authority-process.js";
import { useStore } from "./use-store.js";

// These tests put the time of their store ahead, so they share it with no others.
useStore((options) =>
  createRedisStore({
    ...options,
    dangerousRedis: true,
    url: inject("redisUrl"),
    namespace: freshNamespace(),
  }),
);

await import("../../api/rpc/migration.test.js");
