// The session lifecycle through gRPC, on Redis. rpc.redis.test.ts and
// subject-changes.redis.test.ts run the other handlers' tests.

import { freshNamespace } from "../../kit/deployment/deployment.ts";
import { describeApiTests, useRedisStore } from "./use-store.ts";

useRedisStore({ namespace: freshNamespace() });

describeApiTests(
  "rpc/create-session",
  "rpc/validate-session",
  "rpc/read-sessions",
  "rpc/update-session",
  "rpc/rotate-session",
  "rpc/revoke-sessions",
);
