// A cluster with TLS, and late TLS errors in every topology.

import { setTimeout as sleep } from "node:timers/promises";
import tls, { type TLSSocket } from "node:tls";

import { SLOT_MAP_TIMEOUT_MS } from "#server/store/redis/connection/create-client.ts";
import { CONNECT_TIMEOUT_MS } from "#server/store/redis/connection/socket.ts";
import { beforeAll, describe, expect, it, onTestFinished, vi } from "vitest";

import { suiteDeployment } from "../../kit/deployment/vitest.ts";
import {
  allowImport,
  connectionsTo,
  type RedisAccess,
  runDoctor,
  runImporter,
  startStore,
  untilServing,
} from "../../kit/redis/clients.ts";
import { passwordOf, type SampleNode, SampleRedis, tlsConfig } from "../../kit/redis/samples.ts";
import { eventually } from "../../kit/time/eventually.ts";

describe("rediss+cluster://", () => {
  const suite = suiteDeployment();
  const ca = suite.certificateAuthority();
  const redis = suite.use(new SampleRedis());
  /** Clusters whose certificates have only a host name, and only an IP address. */
  let hostNameCluster: readonly [SampleNode, ...SampleNode[]];
  let ipCluster: readonly [SampleNode, ...SampleNode[]];

  beforeAll(async () => {
    const common = { "tls-cluster": "yes", "tls-auth-clients": "no" };
    [hostNameCluster, ipCluster] = await Promise.all([
      redis.startCluster(
        { primaries: 2 },
        {
          ...common,
          ...tlsConfig(ca, "DNS:localhost"),
          "cluster-announce-hostname": "localhost",
          "cluster-preferred-endpoint-type": "hostname",
        },
      ),
      redis.startCluster({ primaries: 2 }, { ...common, ...tlsConfig(ca, "IP:127.0.0.1") }),
    ]);
  });

  function setupFor(host: string, port: number, mode = "+cluster"): RedisAccess {
    const login = `coatcheck:${passwordOf("coatcheck")}`;
    const path = mode === "+sentinel" ? "/main" : "";
    return { url: `rediss${mode}://${login}@${host}:${port}${path}`, caPath: ca.path };
  }

  it("serves the authority, the doctor and the importer with host-name certificates", async () => {
    const setup = setupFor("localhost", hostNameCluster[0].port);
    for (const { admin } of hostNameCluster) await allowImport(admin);
    await Promise.any(hostNameCluster.map(({ admin }) => admin.set("sess:a", "{}")));

    await untilServing((await startStore(setup)).store);

    expect(await runDoctor(setup)).toContainEqual(expect.objectContaining({ check: "role" }));
    expect(await runImporter(setup)).toEqual(["a"]);
  });

  it("accepts a certificate for the IP address of a host name in the URL", async () => {
    const { store } = await startStore(setupFor("localhost", ipCluster[0].port));

    expect(await untilServing(store)).toHaveLength(16);
  });

  it.each([
    ["the IP address in the URL", () => setupFor("127.0.0.1", hostNameCluster[0].port)],
    [
      "the configured server name",
      () => ({ ...setupFor("localhost", ipCluster[0].port), serverName: "localhost" }),
    ],
  ])("rejects a certificate that lacks %s", async (_, setup) => {
    await expect(runDoctor(setup())).rejects.toThrow("ERR_TLS_CERT_ALTNAME_INVALID");
  });

  it.each(["", "+cluster"])(
    "waits for a slow handshake as long as for a command, and reports its result (rediss%s)",
    async (mode) => {
      const [{ server, port }] = hostNameCluster;
      server.pause();
      const result = runImporter(setupFor("127.0.0.1", port, mode)).catch(String);
      await sleep(CONNECT_TIMEOUT_MS + 500);
      server.resume();

      expect(await result).toContain("ERR_TLS_CERT_ALTNAME_INVALID");
    },
  );

  it("waits for the slot map as long as for a command", async () => {
    const [{ server, port }] = ipCluster;
    for (const { admin } of ipCluster) await allowImport(admin);
    server.pause();
    const result = runImporter(setupFor("127.0.0.1", port)).catch(String);
    await sleep(SLOT_MAP_TIMEOUT_MS + 500);
    server.resume();

    expect(await result).toEqual([]);
  });

  it("names the cause if the nodes announce addresses that their certificates lack", async () => {
    const [{ port }] = await redis.startCluster(
      { primaries: 2 },
      { "tls-cluster": "yes", "tls-auth-clients": "no", ...tlsConfig(ca, "DNS:localhost") },
    );
    const setup = setupFor("localhost", port);

    await expect(runDoctor(setup)).rejects.toThrow(
      /2 of the cluster's 2 primaries.*ERR_TLS_CERT_ALTNAME_INVALID.*COATCHECK_REDIS_SERVER_NAME/,
    );
    await expect(runImporter(setup)).rejects.toThrow(
      /ERR_TLS_CERT_ALTNAME_INVALID.*--from-server-name/,
    );
  });

  it("names a single unreachable primary instead of skipping it", async () => {
    const [first, second] = await redis.startCluster(
      { primaries: 2 },
      { "tls-cluster": "yes", "tls-auth-clients": "no", ...tlsConfig(ca, "IP:127.0.0.1") },
    );
    await allowImport(first.admin);
    await second?.server.kill();
    const setup = setupFor("127.0.0.1", first.port);

    await expect(runDoctor(setup)).rejects.toThrow(
      /^Cannot reach the cluster's primary for slot 8192 \(ECONNREFUSED\): /,
    );
    await expect(runImporter(setup)).rejects.toThrow(/primary for slot 8192: ECONNREFUSED/);
  });

  /** Collects every TLS socket that this process opens during the test, including the driver's. */
  function collectSockets(): () => readonly TLSSocket[] {
    const spy = vi.spyOn(tls, "connect");
    onTestFinished(() => {
      spy.mockRestore();
    });
    return () => spy.mock.results.map(({ value }) => value as TLSSocket);
  }

  /** Node throws an `error` event that has no listener, which ends the process. */
  function alertRepeatedly(sockets: readonly TLSSocket[]): void {
    for (const socket of [...sockets, ...sockets]) socket.emit("error", new Error("SSL alert"));
  }

  it.each(["", "+sentinel", "+cluster"])(
    "outlives TLS alerts after a rejected certificate (rediss%s)",
    async (mode) => {
      const sockets = collectSockets();
      await startStore(setupFor("127.0.0.1", hostNameCluster[0].port, mode));
      const closed = await eventually(() => {
        const found = sockets().filter(({ destroyed }) => destroyed);
        return found.length >= 6 && found;
      });

      expect(() => {
        alertRepeatedly(closed);
      }).not.toThrow();
    },
  );

  it("outlives TLS alerts on the sockets for slot refreshes and Pub/Sub", async () => {
    const sockets = collectSockets();
    const { store } = await startStore(setupFor("127.0.0.1", ipCluster[0].port));
    await eventually(async () => {
      const lines = await Promise.all(ipCluster.map(({ admin }) => connectionsTo(admin)));
      return lines.flat().some((line) => line.includes(" sub=1 "));
    });
    await store.close();

    expect(() => {
      alertRepeatedly(sockets());
    }).not.toThrow();
  });
});
