// The admin service, the audit trail and the operator's command on Redis.

import { randomUUID } from "node:crypto";

import { createRedisStore } from "#server/store/redis/redis-store.js";
import { inject } from "vitest";

import { useStore } from "./use-store.js";

const url = inject("redisUrl");
// Each authority has data of its own: an audit trail is of a whole deployment.
useStore((options) =>
  createRedisStore({
    dangerousRedis: true,
    ...options,
    url,
    namespace: `op-${randomUUID().slice(0, 8)}:`,
  }),
);

await import("../../api/rpc/admin.test.js");
await import("../../api/rpc/audit.test.js");
await import("../../api/rpc/denied-calls.test.js");
await import("../../api/rpc/incident.test.js");
await import("../../api/cli/operator.test.js");
await import("../../api/cli/operator-watch.test.js");
