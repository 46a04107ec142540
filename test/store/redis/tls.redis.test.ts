// Redis only: the link to a Redis that speaks TLS, with a certificate of one's own authority.

import { once } from "node:events";

import { createPlainClient } from "#server/store/redis/connection/create-client.js";
import { parseRedisUrl } from "#server/store/redis/connection/redis-url.js";
import type { Store } from "#server/store/store.js";
import { describe, expect, it } from "vitest";

import { suiteDeployment } from "../../kit/deployment/vitest.js";
import { tlsConfig } from "../../kit/redis/samples.js";
import { createStore } from "./fixtures.js";

const suite = suiteDeployment();
const [ca, other] = [suite.certificateAuthority(), suite.certificateAuthority()];
const { announcedPort: port } = await suite.startRedis({
  config: { ...tlsConfig(ca, "IP:127.0.0.1"), "tls-auth-clients": "no" },
});

describe("rediss://", () => {
  async function connect(host: string, tlsAuthority: Buffer | undefined): Promise<Store> {
    const store = createStore(`rediss://${host}:${port}`, {
      credentials: () => ({ tlsAuthority }),
    });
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
