import type { SessionClient } from "@coatcheck/client";
import { expect, it } from "vitest";

import { warmCache } from "../../kit/clients/sdk.ts";
import { productionDeployment as deployment } from "../../kit/deployment/vitest.ts";
import type { RedisServer } from "../../kit/redis/start-redis.ts";
import { eventually } from "../../kit/time/eventually.ts";

/*
 * F-19: the network splits. On one side are the old primary, whose disk is full, an authority and a
 * service; on the other side are its successor and another authority, where a session is revoked.
 */

const config = { "min-replicas-to-write": "1", "min-replicas-max-lag": "3" };

async function connect({ url: redisUrl }: RedisServer): Promise<SessionClient> {
  const env = { COATCHECK_MAX_STALENESS: "1s" };
  return deployment.sdk(await deployment.startAuthorityProcess({ redisUrl, env }));
}

it("services at a replaced primary accept no session after effective_within", async () => {
  const primary = await deployment.startRedis({ config });
  const link = await deployment.startProxy(primary);
  const successor = await deployment.startRedis({ config, replicaOf: primary, via: link });
  // The successor needs a replica too.
  await deployment.startRedis({ config, replicaOf: successor });
  const cutOffClient = await connect(primary);
  const { token, session } = await cutOffClient.create({ subject: "ada" });
  await warmCache(cutOffClient, token.reveal());
  await primary.admin.set("marker", "all");
  await primary.admin.wait(1, 0);
  await primary.failSaving();

  link.blackhole();
  await successor.admin.replicaof("NO", "ONE");
  const other = await connect(successor);
  const { effectiveWithinMs } = await other.revoke({ sessionId: session.sessionId });
  const endsAtMs = performance.now() + effectiveWithinMs;
  await eventually(() => performance.now() > endsAtMs);

  expect(effectiveWithinMs).toBe(6_001);
  for (let attempt = 0; attempt < 20; attempt += 1) {
    expect((await cutOffClient.validate(token)).kind).toBe("unavailable");
  }
});
