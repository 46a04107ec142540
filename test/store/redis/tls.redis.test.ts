// Redis only: the link to a Redis that speaks TLS, with a certificate of one's own authority.

import { once } from "node:events";

import { systemClock } from "#server/base/clock.js";
import { createPlainClient } from "#server/store/redis/connection/create-client.js";
import { parseRedisUrl } from "#server/store/redis/connection/redis-url.js";
import { createRedisStore } from "#server/store/redis/redis-store.js";
import type { Store } from "#server/store/store.js";
import { afterAll, afterEach, beforeAll, describe, expect, it } from "vitest";

import { freePort } from "../../kit/process/free-port.js";
import { type RedisServer, startRedisServer } from "../../kit/redis/start-redis.js";
import { TestCa } from "../../kit/tls/certificates.js";

describe("rediss://", () => {
  let ca: TestCa;
  let other: TestCa;
  let server: RedisServer;
  let port: number;
  const stores: Store[] = [];

  beforeAll(async () => {
    ca = new TestCa();
    other = new TestCa();
    const { certPath, keyPath } = ca.issue({ names: "IP:127.0.0.1" });
    const tls = {
      "tls-cert-file": certPath,
      "tls-key-file": keyPath,
      "tls-ca-cert-file": ca.path,
      "tls-auth-clients": "no",
    };
    port = await freePort();
    server = await startRedisServer({ config: { ...tls, "tls-port": String(port) } });
  });

  afterEach(async () => {
    for (const store of stores.splice(0)) await store.close();
  });

  afterAll(async () => {
    await server.close();
    for (const made of [ca, other]) made.remove();
  });

  async function connect(host: string, tlsAuthority: Buffer | undefined): Promise<Store> {
    const store = createRedisStore({
      dangerousRedis: true,
      url: `rediss://${host}:${port}`,
      credentials: () => ({ tlsAuthority }),
      clock: systemClock,
      maxStalenessMs: 3_000,
      logRetention: 100,
    });
    stores.push(store);
    await store.start();
    return store;
  }

  it("reaches a Redis whose certificate the given authority signed (S-25)", async () => {
    const store = await connect("127.0.0.1", ca.cert);

    expect(await store.deploymentId()).not.toBe("");
  });

  it.each([
    ["another authority", () => other.cert],
    ["only whom the system trusts", () => undefined],
  ])("reaches nothing with %s", async (_, authority) => {
    const store = await connect("127.0.0.1", authority());

    await expect(store.deploymentId()).rejects.toThrow();
  });

  it("outlives the alert of a server whose certificate was refused before", async () => {
    const client = createPlainClient(parseRedisUrl(`rediss://127.0.0.1:${port}`), {
      name: "refusing",
      commandTimeoutMs: 5_000,
      credentials: () => ({ tlsAuthority: other.cert }),
    });
    client.connect().catch(() => undefined);
    await once(client, "error");

    // Node says it on the socket that it has destroyed.
    const socket = "stream" in client ? client.stream : undefined;
    expect(socket?.emit("error", new Error("SSL alert number 50"))).toBe(true);

    client.disconnect();
  });

  it("reaches nothing under a name that the certificate does not have", async () => {
    const store = await connect("localhost", ca.cert);

    await expect(store.deploymentId()).rejects.toThrow();
  });
});
