import { describeApiTests, useRedisStore } from "./use-store.ts";

// These tests advance their store's time, so each authority needs its own namespace.
useRedisStore();

describeApiTests("rpc/migration");
