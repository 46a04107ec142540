// The admin service, the audit trail and the operator's command on Redis.

import { describeApiTests, useRedisStore } from "./use-store.ts";

// Each authority needs its own namespace, because an audit trail covers a whole deployment.
useRedisStore();

describeApiTests(
  "rpc/admin",
  "rpc/audit",
  "rpc/denied-calls",
  "rpc/incident",
  "cli/operator",
  "cli/operator-watch",
);
