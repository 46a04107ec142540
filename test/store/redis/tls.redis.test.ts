// Redis only: TLS connections to a Redis whose certificate is from a private CA.

import { once } from "node:events";

import { createPlainClient } from "#server/store/redis/connection/create-client.ts";
import { parseRedisUrl } from "#server/store/redis/connection/redis-url.ts";
import type { Store } from "#server/store/store.ts";
import { describe, expect, it } from "vitest";

import { suiteDeployment } from "../../kit/deployment/vitest.ts";
import { tlsConfig } from "../../kit/redis/samples.ts";
import { createStore } from "./fixtures.ts";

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

  it("connects to a Redis whose certificate the given CA signed (S-25)", async () => {
    const store = await connect("127.0.0.1", ca.cert);

    expect(await store.deploymentId()).not.toBe("");
  });

  it.each([
    ["another CA", () => other.cert],
    ["only the system's CAs", () => undefined],
  ])("does not connect with %s", async (_, authority) => {
    const store = await connect("127.0.0.1", authority());

    await expect(store.deploymentId()).rejects.toThrow();
  });

  it("survives a TLS alert from a server whose certificate it has rejected", async () => {
    const client = createPlainClient(parseRedisUrl(`rediss://127.0.0.1:${port}`), {
      name: "refusing",
      commandTimeoutMs: 5_000,
      credentials: () => ({ tlsAuthority: other.cert }),
    });
    client.connect().catch(() => undefined);
    await once(client, "error");

    // Node emits the alert on the socket that it has already destroyed.
    const socket = "stream" in client ? client.stream : undefined;
    expect(socket?.emit("error", new Error("SSL alert number 50"))).toBe(true);

    client.disconnect();
  });

  it("does not connect under a name that the certificate lacks", async () => {
    const store = await connect("localhost", ca.cert);

    await expect(store.deploymentId()).rejects.toThrow();
  });
});
