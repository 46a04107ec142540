import { Redis } from "ioredis";
import { afterEach, expect, it } from "vitest";

import { createTestClient, warmCache } from "../../kit/clients/sdk.js";
import { freshNamespace, startAuthorityProcess } from "../../kit/deployment/authority-process.js";
import { startTcpProxy } from "../../kit/network/tcp-proxy.js";
import {
  failSaving,
  type RedisServer,
  startRedisServer,
  untilFollowing,
} from "../../kit/redis/start-redis.js";
import { eventually } from "../../kit/time/eventually.js";

/*
 * F-19: the network splits. On one side are the old primary, whose disk is full, an authority and a
 * service; on the other side are its successor and another authority, where a session is revoked.
 */

const CONFIG = {
  "repl-diskless-sync-delay": "0",
  "min-replicas-to-write": "1",
  "min-replicas-max-lag": "3",
};
const cleanups: (() => Promise<unknown>)[] = [];

afterEach(async () => {
  for (const cleanup of cleanups.splice(0).reverse()) await cleanup();
});

/** Starts a Redis that follows another one, if a port is given. */
async function startRedis(primaryPort?: number): Promise<{ server: RedisServer; admin: Redis }> {
  const replicaof = primaryPort === undefined ? {} : { replicaof: `127.0.0.1 ${primaryPort}` };
  const server = await startRedisServer({ config: { ...CONFIG, ...replicaof } });
  const admin = new Redis(server.url);
  cleanups.push(async () => {
    admin.disconnect();
    await server.close();
  });
  if (primaryPort !== undefined) await untilFollowing(admin);
  return { server, admin };
}

async function startAuthority(redisUrl: string, namespace: string): Promise<string> {
  const env = { COATCHECK_MAX_STALENESS: "1s" };
  const { child, address } = await startAuthorityProcess({ redisUrl, namespace, env });
  cleanups.push(async () => {
    await child.kill();
  });
  return address;
}

it("services beside a primary that was replaced accept nobody after effective_within", async () => {
  const primary = await startRedis();
  const link = await startTcpProxy({ targetPort: primary.server.port });
  cleanups.push(async () => {
    await link.close();
  });
  const successor = await startRedis(link.port);
  // The successor needs a replica too.
  await startRedis(successor.server.port);
  const namespace = freshNamespace();
  const beside = createTestClient(await startAuthority(primary.server.url, namespace));
  const { token, session } = await beside.create({ subject: "ada" });
  await warmCache(beside, token.reveal());
  await primary.admin.set("settle", "all");
  await primary.admin.wait(1, 0);
  await failSaving(primary.server);

  link.blackhole();
  await successor.admin.replicaof("NO", "ONE");
  const other = createTestClient(await startAuthority(successor.server.url, namespace));
  const { effectiveWithinMs } = await other.revoke({ sessionId: session.sessionId });
  const endsAtMs = performance.now() + effectiveWithinMs;
  await eventually(() => performance.now() > endsAtMs);

  expect(effectiveWithinMs).toBe(6_001);
  for (let attempt = 0; attempt < 20; attempt += 1) {
    expect((await beside.validate(token)).kind).toBe("unavailable");
  }
  await Promise.all([other.close(), beside.close()]);
});
