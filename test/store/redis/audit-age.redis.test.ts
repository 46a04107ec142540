// Redis only: the age of audit entries where Redis had a clock that was ahead (R6).

import { randomUUID } from "node:crypto";

import { PARTITION_COUNT } from "#server/session/partition.js";
import { createRedisStore } from "#server/store/redis/redis-store.js";
import { createKeySpace } from "#server/store/redis/scripts/keys.js";
import { Redis } from "ioredis";
import { expect, inject, it } from "vitest";

import { SessionApi } from "../../kit/clients/session-api.js";
import { createAuthority } from "../../kit/deployment/authority.js";
import { runCli } from "../../kit/process/run-cli.js";
import { eventually } from "../../kit/time/eventually.js";

const HOUR_MS = 3_600_000;

it("coatcheck audit --since counts by the clock of the entries, and not by the operator's", async () => {
  const url = inject("redisUrl");
  const namespace = `age-${randomUUID().slice(0, 8)}:`;
  const authority = await createAuthority({
    createStore: (options) =>
      createRedisStore({
        dangerousRedis: true,
        ...options,
        url,
        namespace,
      }),
  });
  const api = new SessionApi(authority.address);
  const redis = new Redis(url);
  // It outlives the hour: an expiry would be an entry of now.
  await api.create({ subject: "an hour ago", policy: "remember-me" });
  const keys = createKeySpace(namespace);
  for (let partition = 0; partition < PARTITION_COUNT; partition += 1) {
    await redis.hset(keys.head(partition), "now", Date.now() + HOUR_MS);
  }
  await api.create({ subject: "now" });

  const subjects = await eventually(async () => {
    const args = ["--json", "audit", "--since", "5m"];
    const { stdout } = await runCli(args, { COATCHECK_TARGET: authority.address });
    const rows = JSON.parse(stdout) as readonly { readonly subject: string }[];
    return rows.length === 1 && rows.map(({ subject }) => subject);
  });

  expect(subjects).toEqual(["now"]);
  redis.disconnect();
  api.close();
  await authority.close();
});
