// Runs authority processes as the documented Redis user, who may not run CONFIG (P-122, P-123).

import type { SessionClient } from "@coatcheck/client";
import { expect, it, onTestFinished } from "vitest";

import { createTestClient, warmCache } from "../../kit/clients/sdk.js";
import {
  type AuthorityProcess,
  freshNamespace,
  startAuthorityProcess,
} from "../../kit/deployment/authority-process.js";
import { startTcpProxy, type TcpProxy } from "../../kit/network/tcp-proxy.js";
import { withLeastPrivilege } from "../../kit/redis/acl.js";
import { type RedisNode, startNode, startReplicaOf } from "../../kit/redis/vitest.js";

const PATIENT = { deadlineMs: 60_000 };
const EVERYWHERE = { ...PATIENT, propagation: "everywhere" } as const;

async function startAuthority(
  { server }: RedisNode,
  env: Readonly<Record<string, string>>,
): Promise<AuthorityProcess> {
  const redisUrl = await withLeastPrivilege(server.url);
  expect(redisUrl).toContain("coatcheck:");
  const authority = await startAuthorityProcess({ redisUrl, namespace: freshNamespace(), env });
  onTestFinished(async () => {
    await authority.child.kill();
  });
  return authority;
}

async function startLink({ port }: { readonly port: number }): Promise<TcpProxy> {
  const link = await startTcpProxy({ targetPort: port });
  onTestFinished(async () => {
    await link.close();
  });
  return link;
}

async function connect({ address }: { readonly address: string }): Promise<SessionClient> {
  const service = createTestClient(address);
  onTestFinished(async () => {
    await service.close();
  });
  await service.ready();
  return service;
}

it("with declared replicas, a cut-off primary is no longer served when EVERYWHERE returns", async () => {
  const env = {
    COATCHECK_NAMESPACE: freshNamespace(),
    COATCHECK_MAX_STALENESS: "1s",
    COATCHECK_REDIS_REPLICAS: "1",
    COATCHECK_REDIS_MAX_LAG: "1s",
  };
  const primary = await startNode();
  const link = await startLink(primary.server);
  const successor = await startReplicaOf(link);
  await startReplicaOf(successor.server);
  const [stranded, promoted] = await Promise.all([
    startAuthority(primary, env),
    startAuthority(successor, env),
  ]);
  const beside = await connect(stranded);
  const { token, session } = await beside.create({ subject: "ada" }, PATIENT);
  await primary.admin.set("settle", "all");
  await primary.admin.wait(1, 0);
  await warmCache(beside, token.reveal());

  link.blackhole();
  await successor.admin.replicaof("NO", "ONE");
  const other = await connect(promoted);
  await warmCache(other, token.reveal());
  const revoked = await other.revoke({ sessionId: session.sessionId }, EVERYWHERE);

  expect((await beside.validate(token)).kind).toBe("unavailable");
  expect(revoked).toMatchObject({ achieved: "everywhere", effectiveWithinMs: 0 });
  // Redis itself has not noticed anything.
  expect(await primary.admin.set("still", "a primary")).toBe("OK");
});

it("without a bound, EVERYWHERE still does not return while a cut-off cache accepts", async () => {
  const primary = await startNode();
  await startReplicaOf(primary.server);
  const authority = await startAuthority(primary, { COATCHECK_MAX_STALENESS: "2s" });
  const link = await startLink(authority);
  const [cutOff, other] = await Promise.all([connect(link), connect(authority)]);
  const { token, session } = await other.create({ subject: "ada" }, PATIENT);
  await warmCache(cutOff, token.reveal());

  link.blackhole();
  const revoked = await other.revoke({ sessionId: session.sessionId }, EVERYWHERE);

  expect(cutOff.peek(token)?.kind).not.toBe("valid");
  expect(revoked).toMatchObject({ achieved: "replicated", effectiveWithinMs: Infinity });
  expect(authority.child.stderr).toContain(
    "Set COATCHECK_REDIS_REPLICAS to the number of replicas",
  );
});
