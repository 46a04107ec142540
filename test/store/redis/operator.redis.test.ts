// The admin service, the audit trail and the operator's command on Redis.

import { useRedisStore } from "./use-store.js";

// Each authority needs its own namespace, because an audit trail covers a whole deployment.
useRedisStore();

await import("../../api/rpc/admin.test.js");
await import("../../api/rpc/audit.test.js");
await import("../../api/rpc/denied-calls.test.js");
await import("../../api/rpc/incident.test.js");
await import("../../api/cli/operator.test.js");
await import("../../api/cli/operator-watch.test.js");
