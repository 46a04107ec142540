// Redis only: finding the primary through Sentinels, before and after a failover, with and without
// TLS.

import { StoreUnavailableError } from "#server/store/store-error.ts";
import type { Store } from "#server/store/store.ts";
import { beforeAll, describe, expect, it } from "vitest";

import { deployment, suiteDeployment } from "../../kit/deployment/vitest.ts";
import { freePort } from "../../kit/process/free-port.ts";
import type { RedisConfig } from "../../kit/redis/redis-server.ts";
import { tlsConfig } from "../../kit/redis/samples.ts";
import type { SentinelRedis } from "../../kit/redis/start-redis.ts";
import { eventually } from "../../kit/time/eventually.ts";
import type { TestCa } from "../../kit/tls/certificates.ts";
import { createStore } from "./fixtures.ts";

const PARTITION = 5;

const suite = suiteDeployment();

function tlsOf(issuer: TestCa, trusted = issuer): RedisConfig {
  const settings = { "tls-ca-cert-file": trusted.path, "tls-auth-clients": "no" };
  return { ...tlsConfig(issuer, "IP:127.0.0.1"), ...settings };
}

async function startStore(url: string, ca?: TestCa): Promise<Store> {
  const store = createStore(url, { credentials: () => ({ tlsAuthority: ca?.cert }) });
  await store.start();
  return store;
}

describe("redis+sentinel://", () => {
  followsTheSentinels();
});

describe("rediss+sentinel://", () => {
  const ca = suite.certificateAuthority();

  followsTheSentinels(ca);

  it("does not connect through a Sentinel whose certificate another CA signed (S-25)", async () => {
    const redis = await deployment.startRedis({
      topology: "sentinel",
      tls: tlsOf(ca),
      downAfterMs: [],
    });
    await redis.addSentinel(tlsOf(deployment.certificateAuthority("another authority"), ca));
    const store = await startStore(redis.url, ca);

    await expect(store.log.pull(PARTITION, undefined, 1)).rejects.toThrow(StoreUnavailableError);
  });
});

/** Defines the tests for both modes. With `ca`, every process uses TLS. */
function followsTheSentinels(ca?: TestCa): void {
  let redis: SentinelRedis;

  beforeAll(async () => {
    redis = await suite.startRedis({
      topology: "sentinel",
      replicas: 1,
      ...(ca && { tls: tlsOf(ca) }),
    });
  });

  it("starts, but fails calls, while no Sentinel is reachable", async () => {
    const store = await startStore(redis.url.replace(/:\d+/, `:${await freePort()}`), ca);

    await expect(store.log.pull(PARTITION, undefined, 1)).rejects.toThrow(StoreUnavailableError);
  });

  it("reaches the primary, and after a failover the next one, in a new generation", async () => {
    const store = await startStore(redis.url, ca);
    const before = await eventually(async () => await store.log.pull(PARTITION, undefined, 1));

    await redis.failOver();
    const after = await eventually(
      async () => {
        const { head } = await store.log.pull(PARTITION, undefined, 1);
        return head.generation > before.head.generation ? head : undefined;
      },
      { intervalMs: 200 },
    );

    expect(after.generation).toBeGreaterThan(before.head.generation);
  });
}
