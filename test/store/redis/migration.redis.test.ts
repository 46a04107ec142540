import { describeApiTests, useRedisStore } from "./use-store.js";

// These tests advance their store's time, so each authority needs its own namespace.
useRedisStore();

describeApiTests("rpc/migration");
