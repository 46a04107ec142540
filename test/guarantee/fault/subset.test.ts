import type { SessionClient } from "@coatcheck/client";
import { beforeAll, describe, expect, inject, it } from "vitest";

import { msUntilDropped, validationOutcome, warmCache } from "../../kit/clients/sdk.ts";
import type { AuthorityProcess } from "../../kit/deployment/deployment.ts";
import { PRODUCTION_TIMING } from "../../kit/deployment/timing.ts";
import {
  productionDeployment as deployment,
  suiteDeployment,
} from "../../kit/deployment/vitest.ts";
import type { TcpProxy } from "../../kit/network/tcp-proxy.ts";
import { eventually } from "../../kit/time/eventually.ts";
import { expectBoundedDials } from "./dial-rate.ts";

/* P-31 and P-118: every instance in a client's subset fails. */

interface ProxiedInstance {
  process: AuthorityProcess;
  readonly toRedis: TcpProxy;
  readonly start: (port: number) => Promise<AuthorityProcess>;
}

const SUBSET_SIZE = 2;
const suite = suiteDeployment(PRODUCTION_TIMING);
let instances: ProxiedInstance[];

async function startInstance(): Promise<ProxiedInstance> {
  const url = new URL(inject("redisUrl"));
  const toRedis = await suite.startProxy({ port: +url.port }, { targetHost: url.hostname });
  url.host = toRedis.address;
  const options = { redisUrl: url.href };
  const process = await suite.startAuthorityProcess(options);
  return { process, toRedis, start: (port) => suite.startAuthorityProcess({ ...options, port }) };
}

beforeAll(async () => {
  instances = await Promise.all(Array.from({ length: 4 }, startInstance));
});

/** Opens a client, and finds the instances of its subset by their connections. */
async function connect() {
  const paths = await Promise.all(
    instances.map(async (instance) => ({
      instance,
      fromSdk: await deployment.startProxy(instance.process),
    })),
  );
  const target = `ipv4:${paths.map(({ fromSdk }) => fromSdk.address).join()}`;
  const service = deployment.sdk(target, { subsetSize: SUBSET_SIZE });
  await untilServed(service);
  const own = await eventually(() => {
    const connected = paths.filter(({ fromSdk }) => fromSdk.connectionCount > 0);
    return connected.length === SUBSET_SIZE && connected;
  });
  return { service, paths, own, others: paths.filter((path) => !own.includes(path)) };
}

async function untilServed(service: SessionClient): Promise<void> {
  await eventually(async () => {
    const { token } = await service.create({ subject: "ada" });
    expect(await validationOutcome(service, token.reveal())).toBe("valid");
    await service.revoke({ token });
    return service.status().state === "fresh" && service.status().isStreaming;
  });
}

const FAULTS: Record<string, (instance: ProxiedInstance) => () => unknown> = {
  killed: (instance) => {
    const exit = instance.process.child.kill();
    return async () => {
      await exit;
      instance.process = await instance.start(instance.process.port);
    };
  },
  frozen: ({ process: { child } }) => {
    child.pause();
    return child.resume.bind(child);
  },
  "cut off from Redis": ({ toRedis }) => {
    toRedis.cut();
    return toRedis.heal.bind(toRedis);
  },
};

describe("a client with a subset", () => {
  it.each(Object.entries(FAULTS))(
    "whose instances are %s keeps the bound, is served by others, and returns",
    async (_, injectFault) => {
      const { service, own, others } = await connect();
      const issuer = deployment.sdk(others[0]?.instance.process ?? "", { deadlineMs: 30_000 });
      const token = (await issuer.create({ subject: "bob" })).token.reveal();
      await warmCache(service, token);

      const repairs = own.map(({ instance }) => injectFault(instance));
      try {
        await issuer.revoke({ token });
        const acceptedForMs = await msUntilDropped(service, token, performance.now());
        expect(acceptedForMs).toBeLessThanOrEqual(PRODUCTION_TIMING.authority.maxStalenessMs);
        await untilServed(service);
        expect(await validationOutcome(service, token)).toBe("revoked");
      } finally {
        await Promise.all(repairs.map((repair) => repair()));
      }

      await eventually(() => others.every(({ fromSdk }) => fromSdk.connectionCount === 0));
      await untilServed(service);
    },
  );

  it("stays within the dial budget if all instances lose Redis, and finds the one that recovers", async () => {
    const { service, paths, others } = await connect();
    async function failingCall(): Promise<void> {
      await expect(service.create()).rejects.toThrow();
    }

    for (const { toRedis } of instances) toRedis.cut();
    await expectBoundedDials(paths, SUBSET_SIZE, failingCall);
    while (others.some(({ fromSdk }) => fromSdk.acceptedCount === 0)) await failingCall();

    others[0]?.instance.toRedis.heal();
    await untilServed(service);
  });
});
