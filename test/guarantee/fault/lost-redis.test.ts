import type { SessionClient, SessionClientOptions } from "@coatcheck/client";
import { credentials } from "@grpc/grpc-js";
import { afterEach, beforeAll, describe, expect, inject, it } from "vitest";

import { HealthClient } from "../../kit/clients/health.ts";
import { validationOutcome } from "../../kit/clients/sdk.ts";
import type { AuthorityProcess } from "../../kit/deployment/deployment.ts";
import { PRODUCTION_TIMING } from "../../kit/deployment/timing.ts";
import {
  productionDeployment as deployment,
  suiteDeployment,
} from "../../kit/deployment/vitest.ts";
import type { TcpProxy } from "../../kit/network/tcp-proxy.ts";
import { eventually } from "../../kit/time/eventually.ts";
import { expectBoundedDials } from "./dial-rate.ts";

/* P-118: authority instances lose their connections to a Redis that keeps running. */

interface ProxiedInstance {
  readonly process: AuthorityProcess;
  readonly toRedis: TcpProxy;
  /** The path from the SDK, which counts connections and bytes. */
  readonly fromSdk: TcpProxy;
  readonly health: HealthClient;
}

let failing: ProxiedInstance;
let other: ProxiedInstance;
let issuer: SessionClient;
const suite = suiteDeployment(PRODUCTION_TIMING);

async function startInstance(env = {}): Promise<ProxiedInstance> {
  const redisUrl = new URL(inject("redisUrl"));
  const toRedis = await suite.startProxy(
    { port: +redisUrl.port },
    { targetHost: redisUrl.hostname },
  );
  redisUrl.host = toRedis.address;
  const process = await suite.startAuthorityProcess({ redisUrl: redisUrl.href, env });
  const fromSdk = await suite.startProxy(process);
  const health = suite.use(
    new HealthClient(process.address, credentials.createInsecure(), { deadlineMs: 2_000 }),
  );
  return { process, toRedis, fromSdk, health };
}

async function storeCheckReturns(status: string, ...instances: ProxiedInstance[]): Promise<void> {
  for (const { health } of instances) {
    await eventually(async () => (await health.check("store")) === status);
  }
}

beforeAll(async () => {
  // The default store_wait_max applies to the instance whose Redis goes silent.
  [failing, other] = await Promise.all([
    startInstance({ COATCHECK_CONFIG: undefined }),
    startInstance(),
  ]);
  issuer = suite.sdk(other.process, { deadlineMs: 30_000 });
  await storeCheckReturns("SERVING", failing, other);
});

afterEach(async () => {
  await deployment.stop();
  for (const proxy of [failing.toRedis, other.toRedis, other.fromSdk]) proxy.heal();
  await storeCheckReturns("SERVING", failing, other);
});

function open(target: string, options: Partial<SessionClientOptions> = {}): SessionClient {
  return deployment.sdk(target, { deadlineMs: 30_000, ...options });
}

async function bothAddresses(): Promise<string> {
  return await Promise.resolve(`ipv4:${failing.fromSdk.address},${other.fromSdk.address}`);
}

/** The first three connections, which are all that one SDK opens, go to the failing instance. */
async function oneAddress(): Promise<string> {
  const balancer = await deployment.startProxy({
    port: (index) => (index < 3 || index % 2 === 0 ? failing : other).fromSdk.port,
  });
  return balancer.address;
}

/** Makes a create, a validation that misses the cache, and a revocation. Throws if one fails. */
async function useOnce(service: SessionClient): Promise<void> {
  const { token } = await issuer.create({ subject: "ada" });
  expect(await service.validate(token.reveal())).toMatchObject({ kind: "valid" });
  await service.create({ subject: "bob" });
  await service.revoke({ token });
}

async function expectNoFailures(service: SessionClient): Promise<void> {
  await eventually(async () => {
    await useOnce(service);
    return true;
  });
  for (let round = 0; round < 10; round += 1) await useOnce(service);
  await eventually(() => service.status().state === "fresh" && service.status().isStreaming);
}

/** An idle client keeps its streams, and so meets a failing instance only with a call. None fails. */
async function useUntilEjected(service: SessionClient): Promise<void> {
  const endsAtMs = performance.now() + 30_000;
  while (failing.fromSdk.connectionCount > 0 && performance.now() < endsAtMs) {
    await useOnce(service);
    await service.list("ada");
  }
  expect(failing.fromSdk.connectionCount).toBe(0);
}

describe.each([
  { topology: "two addresses", target: bothAddresses },
  { topology: "one load-balanced address", target: oneAddress },
])("an SDK with $topology", ({ target }) => {
  it.each(["cut", "blackhole"] as const)(
    "moves its calls, Syncs and streams off an instance that loses Redis (%s)",
    async (fault) => {
      const service = open(await target());
      await service.ready();
      // A revocation between the first Sync and the stream's start would cause a reset (P-24).
      await eventually(() => service.status().isStreaming);
      await expectNoFailures(service);

      failing.toRedis[fault]();
      await storeCheckReturns("NOT_SERVING", failing);

      await expectNoFailures(service);
      await useUntilEjected(service);
      expect(service.status().counters.resets).toEqual({ first: 16 });
    },
  );

  it("that starts during the fault works with unary validations too", async () => {
    failing.toRedis.cut();
    await storeCheckReturns("NOT_SERVING", failing);

    await expectNoFailures(open(await target(), { batching: false }));
  });

  it.each(["at once", "in turn"])(
    "does not keep reconnecting if all instances lose Redis %s, and resumes with it",
    async (order) => {
      // A failed `useOnce` leaves a session behind, and a few of those would evict one of "ada".
      const { token } = await issuer.create({ subject: "grace" });
      const service = open(await target(), { cacheEntriesMax: 0 });
      await service.ready();
      await expectNoFailures(service);
      failing.toRedis.cut();
      if (order === "in turn") {
        await storeCheckReturns("NOT_SERVING", failing);
        await expectNoFailures(service);
        await useUntilEjected(service);
      }
      other.toRedis.cut();
      await storeCheckReturns("NOT_SERVING", failing, other);

      await expectBoundedDials([failing, other], 2, async () => {
        const result = await service.validate(token.reveal());
        expect(result).toMatchObject({ kind: "unavailable", reason: "store-unavailable" });
        await expect(service.revoke({ token })).rejects.toMatchObject({
          reason: "store-unavailable",
        });
      });

      other.toRedis.heal();
      await eventually(async () => (await validationOutcome(service, token.reveal())) === "valid");
      await eventually(() => service.status().state === "fresh");
    },
  );
});

describe("an SDK that has ejected an instance", () => {
  it.each(["loses Redis", "is unreachable"])("returns to it if the other one %s", async (fault) => {
    failing.toRedis.cut();
    await storeCheckReturns("NOT_SERVING", failing);
    const service = open(`ipv4:${other.fromSdk.address},${failing.fromSdk.address}`);
    await expectNoFailures(service);
    await useUntilEjected(service);

    (fault === "loses Redis" ? other.toRedis : other.fromSdk).cut();
    failing.toRedis.heal();

    await eventually(() => service.create({ subject: "ada" }));
    await eventually(() => service.revokeSubject("ada"));
  });

  it("probes it without failing a call, and uses it again once it has Redis", async () => {
    failing.toRedis.cut();
    await storeCheckReturns("NOT_SERVING", failing);
    const service = open(await bothAddresses());
    await expectNoFailures(service);
    await useUntilEjected(service);

    const { acceptedCount } = failing.fromSdk;
    while (failing.fromSdk.acceptedCount < acceptedCount + 3) await useOnce(service);
    failing.toRedis.heal();
    await storeCheckReturns("SERVING", failing);

    const { sessionId } = (await issuer.create({ subject: "ada" })).session;
    await eventually(async () => {
      const before = failing.fromSdk.bytes["server-to-client"];
      for (let call = 0; call < 40; call += 1) await service.get(sessionId);
      // Probes and Syncs alone are far smaller than twenty sessions.
      return failing.fromSdk.bytes["server-to-client"] - before > 3_000;
    });
  });
});
