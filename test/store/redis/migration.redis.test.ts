import { useRedisStore } from "./use-store.js";

// These tests put the time of their store ahead, so they share it with no others.
useRedisStore();

await import("../../api/rpc/migration.test.js");
