// On Redis, no retry, recovery or login undoes a demotion or a revocation of a subject.

import { freshNamespace } from "../../kit/deployment/deployment.ts";
import { describeApiTests, useRedisStore } from "./use-store.ts";

useRedisStore({ namespace: freshNamespace() });

describeApiTests("rpc/update-subject", "rpc/base-version", "rpc/login-marker", "rpc/successor");
