// Runs authority processes as the documented Redis user, who may not run CONFIG (P-122, P-123).

import type { SessionClient } from "@coatcheck/client";
import { expect, it } from "vitest";

import { warmCache } from "../../kit/clients/sdk.ts";
import type { AuthorityProcess } from "../../kit/deployment/deployment.ts";
import { productionDeployment as deployment } from "../../kit/deployment/vitest.ts";
import { withLeastPrivilege } from "../../kit/redis/acl.ts";
import type { RedisServer } from "../../kit/redis/start-redis.ts";

const LONG_DEADLINE = { deadlineMs: 60_000 };
const EVERYWHERE = { ...LONG_DEADLINE, propagation: "everywhere" } as const;

async function startAuthority(
  server: RedisServer,
  env: Readonly<Record<string, string>>,
): Promise<AuthorityProcess> {
  const redisUrl = await withLeastPrivilege(server.url);
  expect(redisUrl).toContain("coatcheck:");
  return await deployment.startAuthorityProcess({ redisUrl, env });
}

async function connect({ address }: { readonly address: string }): Promise<SessionClient> {
  const service = deployment.sdk(address);
  await service.ready();
  return service;
}

it("with declared replicas, a cut-off primary is no longer served when EVERYWHERE returns", async () => {
  const env = {
    COATCHECK_MAX_STALENESS: "1s",
    COATCHECK_REDIS_REPLICAS: "1",
    COATCHECK_REDIS_MAX_LAG: "1s",
  };
  const primary = await deployment.startRedis();
  const link = await deployment.startProxy(primary);
  const successor = await deployment.startRedis({ replicaOf: primary, via: link });
  await deployment.startRedis({ replicaOf: successor });
  const [stranded, promoted] = await Promise.all([
    startAuthority(primary, env),
    startAuthority(successor, env),
  ]);
  const cutOffClient = await connect(stranded);
  const { token, session } = await cutOffClient.create({ subject: "ada", ...LONG_DEADLINE });
  await primary.admin.set("marker", "all");
  await primary.admin.wait(1, 0);
  await warmCache(cutOffClient, token.reveal());

  link.blackhole();
  await successor.admin.replicaof("NO", "ONE");
  const other = await connect(promoted);
  await warmCache(other, token.reveal());
  const revoked = await other.revoke({ sessionId: session.sessionId }, EVERYWHERE);

  expect((await cutOffClient.validate(token)).kind).toBe("unavailable");
  expect(revoked).toMatchObject({ achieved: "everywhere", effectiveWithinMs: 0 });
  // Redis itself has not noticed anything.
  expect(await primary.admin.set("still", "a primary")).toBe("OK");
});

it("without a bound, EVERYWHERE still does not return while a cut-off cache accepts", async () => {
  const primary = await deployment.startRedis();
  await deployment.startRedis({ replicaOf: primary });
  const authority = await startAuthority(primary, { COATCHECK_MAX_STALENESS: "2s" });
  const link = await deployment.startProxy(authority);
  const [cutOff, other] = await Promise.all([connect(link), connect(authority)]);
  const { token, session } = await other.create({ subject: "ada", ...LONG_DEADLINE });
  await warmCache(cutOff, token.reveal());

  link.blackhole();
  const revoked = await other.revoke({ sessionId: session.sessionId }, EVERYWHERE);

  expect(cutOff.peek(token)?.kind).not.toBe("valid");
  expect(revoked).toMatchObject({ achieved: "replicated", effectiveWithinMs: Infinity });
  expect(authority.child.stderr).toContain(
    "Set COATCHECK_REDIS_REPLICAS to the number of replicas",
  );
});
