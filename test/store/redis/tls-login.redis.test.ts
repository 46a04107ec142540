// SNI, client certificates and access tokens, and their renewal (S-25, S-49).

import { once } from "node:events";
import { createServer, type Server } from "node:net";
import tls from "node:tls";

import { beforeAll, describe, expect, it, onTestFinished } from "vitest";

import { deployment, suiteDeployment } from "../../kit/deployment/vitest.ts";
import { freePort } from "../../kit/process/free-port.ts";
import {
  allowImport,
  type RedisAccess,
  runDoctor,
  runImporter,
  startStore,
  untilLogged,
  untilServing,
} from "../../kit/redis/clients.ts";
import { passwordOf, type SampleNode, SampleRedis, tlsConfig } from "../../kit/redis/samples.ts";
import type { TestCa } from "../../kit/tls/certificates.ts";

const LOGIN = `coatcheck:${passwordOf("coatcheck")}`;

/** Starts a server for the length of a test, and returns its port. */
async function listen(server: Server): Promise<number> {
  const port = await freePort();
  await once(server.listen(port, "127.0.0.1"), "listening");
  onTestFinished(() => void server.close());
  return port;
}

describe("a Redis with TLS", () => {
  const suite = suiteDeployment();
  const [ca, other] = [
    suite.certificateAuthority(),
    suite.certificateAuthority("another authority"),
  ];
  const redis = suite.use(new SampleRedis());
  let node: SampleNode;

  beforeAll(async () => {
    node = await redis.startNode(tlsConfig(ca, "DNS:redis.test"));
    await allowImport(node.admin);
    await node.admin.set("sess:a", "{}");
  });

  /** Writes a new client certificate to the same two files, and returns the setup that uses them. */
  function certifiedBy(issuer: TestCa): RedisAccess {
    const { cert, key } = issuer.issue({ names: "DNS:coatcheck.test" });
    return {
      url: `rediss://${LOGIN}@127.0.0.1:${node.port}`,
      caPath: ca.path,
      serverName: "redis.test",
      certPath: redis.write("client.pem", cert),
      keyPath: redis.write("client.key", key),
    };
  }

  it("accepts the client certificate of the authority, the doctor and the importer", async () => {
    const setup = certifiedBy(ca);

    await untilServing((await startStore(setup)).store);

    expect(await runDoctor(setup)).toContainEqual(expect.objectContaining({ check: "role" }));
    expect(await runImporter(setup)).toEqual(["a"]);
  });

  it("receives a renewed client certificate on the next connection", async () => {
    const { store } = await startStore(certifiedBy(other));
    await expect(store.deploymentId()).rejects.toThrow();

    certifiedBy(ca);

    expect(await untilServing(store)).toHaveLength(16);
  });

  it.each<[string, () => RedisAccess]>([
    ["missing", () => ({ ...certifiedBy(ca), certPath: undefined, keyPath: undefined })],
    ["untrusted", () => certifiedBy(other)],
  ])("makes the errors name the setting if the client certificate is %s", async (_, setup) => {
    await expect(runDoctor(setup())).rejects.toThrow("COATCHECK_REDIS_CERT");
    await expect(runImporter(setup())).rejects.toThrow("--from-cert");
  });

  it("makes the doctor name the client certificate after a reset without an alert", async () => {
    const { cert, key } = ca.issue({ names: "IP:127.0.0.1" });
    // With Redis, timing decides whether the alert or the reset arrives first.
    const server = createServer((socket) => {
      new tls.TLSSocket(socket, { isServer: true, cert, key })
        .on("error", () => undefined)
        .once("data", () => socket.resetAndDestroy());
    });
    const url = `rediss://${LOGIN}@127.0.0.1:${await listen(server)}`;

    await expect(runDoctor({ url, caPath: ca.path })).rejects.toThrow(
      /TLS_RESET.*COATCHECK_REDIS_CERT/,
    );
  });

  it("is rejected if its certificate lacks the configured server name", async () => {
    await expect(runDoctor({ ...certifiedBy(ca), serverName: "other.test" })).rejects.toThrow(
      /ERR_TLS_CERT_ALTNAME_INVALID.*COATCHECK_REDIS_SERVER_NAME/,
    );
  });

  it("makes the log suggest TLS for a plaintext URL", async () => {
    const { log } = await startStore({ url: `redis://${LOGIN}@127.0.0.1:${node.port}` });

    expect(await untilLogged(log, "RESET_BEFORE_REPLY")).toContain("rediss://");
  });

  it.each([
    ["localhost", undefined, "localhost"],
    ["127.0.0.1", undefined, false],
    ["127.0.0.1", "redis.test", "redis.test"],
  ])("at %s with the server name %s receives the SNI %s", async (host, serverName, expected) => {
    const { cert, key } = ca.issue({ names: "DNS:localhost,DNS:redis.test,IP:127.0.0.1" });
    // Redis does not report the SNI, so a proxy ends TLS, as at a cloud service.
    const proxy = await deployment.startProxy(node.server, { tls: { cert, key } });
    const url = `rediss://${LOGIN}@${host}:${proxy.port}`;

    await runDoctor({ url, caPath: ca.path, serverName });

    expect(new Set(proxy.serverNames)).toEqual(new Set([expected]));
  });

  it.each([1_500, 16_384])("accepts a token of %d bytes as the password", async (bytes) => {
    const token = "t".repeat(bytes);
    await node.admin.call("ACL", "SETUSER", "coatcheck", `>${token}`);
    const setup = {
      ...certifiedBy(ca),
      url: `rediss://coatcheck:@127.0.0.1:${node.port}`,
      passwordPath: redis.write("token", token),
    };

    await untilServing((await startStore(setup)).store);

    expect(await runImporter(setup)).toEqual(["a"]);
  });
});

it("does not suggest TLS if a server resets a connection after it has replied", async () => {
  const server = createServer((socket) => {
    socket.once("data", () => {
      // The driver still waits for the other replies of its handshake.
      socket.write("+OK\r\n", () => setTimeout(() => socket.resetAndDestroy(), 100));
    });
  });

  await expect(runDoctor({ url: `redis://127.0.0.1:${await listen(server)}` })).rejects.toThrow(
    /^Cannot reach Redis \(ECONNRESET\): the connection to Redis was reset\. If that repeats, check whether Redis is at maxclients$/,
  );
});
