import { hash } from "node:crypto";
import { once } from "node:events";
import { get as getHttp, type IncomingMessage } from "node:http";
import { get as getHttps, type RequestOptions } from "node:https";
import { TLSSocket } from "node:tls";

import type { SessionClient, SessionClientOptions } from "@coatcheck/client";
import { describe, expect, it, onTestFinished } from "vitest";

import { deployment } from "../../kit/deployment/vitest.ts";
import { passwordOf, type SampleNode, SampleRedis, tlsConfig } from "../../kit/redis/samples.ts";
import { backUp } from "../../kit/redis/snapshots.ts";
import { eventually } from "../../kit/time/eventually.ts";
import { find, render, VOTING } from "./chart.ts";
import { LocalCluster, type LocalPod } from "./local-cluster.ts";
import { outputOf } from "./output.ts";

const EDGE_HOST = "coatcheck-edge.auth.svc.cluster.local";

interface Installation {
  readonly cluster: LocalCluster;
  readonly redis: SampleNode;
  /** The overrides with which the chart was rendered. */
  readonly values: object;
}

describe("the manual's values", () => {
  it("serve a session over mutual TLS, and are unready but alive without Redis", async () => {
    const { cluster, redis } = await install();
    const pods = await startPods(cluster);
    const [authority, , edge] = pods;
    const sessions = await connect(cluster);
    const proxy = asProxy(cluster);
    const { token } = await sessions.create({ subject: "ada" });

    const { headers } = await check(edge, token.reveal(), proxy);
    expect(headers["x-session-subject"]).toBe("ada");
    await expect(check(edge, token.reveal(), { ...proxy, cert: "", key: "" })).rejects.toThrow(
      /certificate required|socket hang up|ECONNRESET/,
    );
    await sessions.revoke({ token }, { propagation: "everywhere" });
    expect((await check(edge, token.reveal(), proxy)).statusCode).toBe(401);
    for (const pod of pods) {
      expect(await pod.probe("startupProbe")).toBe(200);
      expect(await (await fetch(`http://${pod.ip}:9464/metrics`)).text()).toContain("coatcheck_");
    }

    await redis.server.close();
    await eventually(async () => (await authority.probe("readinessProbe")) === 503);
    for (const pod of pods) expect(await pod.probe("livenessProbe")).toBe(200);
    expect(await edge.process.kill("SIGTERM")).toEqual({ code: 0, signal: null });
  });

  it("apply a new policy, rule and certificate without a restart", async () => {
    const { cluster, values } = await install();
    const [, , edge] = await startPods(cluster);
    const sessions = await connect(cluster);
    const proxy = asProxy(cluster);
    const { token } = await sessions.create({ subject: "ada" });
    const before = await check(edge, token.reveal(), proxy);

    cluster.apply(
      await render({
        ...values,
        // Helm reads an unquoted `off` as false.
        "authority.config.policies.kiosk.binding.ip_address": false,
        "edge.config.rules.user.min_aal": 3,
      }),
    );

    await eventually(() => sessions.create({ subject: "bob", policy: "kiosk" }), {
      intervalMs: 200,
    });
    await eventually(
      async () => {
        const { statusCode, serialNumber } = await check(edge, token.reveal(), proxy);
        expect(statusCode).toBe(403);
        expect(serialNumber).not.toBe(before.serialNumber);
        return true;
      },
      { intervalMs: 200 },
    );
  });
});

it("admits only the certificates of a separate proxy CA to the edge", async () => {
  const proxyCa = deployment.certificateAuthority("proxies");
  const { cluster } = await install({ "edge.proxyCaSecret.name": "proxy-ca" });
  cluster.secrets.set("proxy-ca", { "ca.crt": proxyCa.cert });
  const [, , edge] = await startPods(cluster);
  const { token } = await (await connect(cluster)).create({ subject: "ada" });
  const { cert, key } = proxyCa.issue({ names: "DNS:proxy" });

  const { statusCode } = await check(edge, token.reveal(), { ca: cluster.ca.cert, cert, key });

  expect(statusCode).toBe(200);
  await expect(check(edge, token.reveal(), asProxy(cluster))).rejects.toThrow(
    /unknown ca|socket hang up|ECONNRESET/,
  );
});

it("replays a lost revocation in a restore pod, from the journal of a removed instance", async () => {
  const redis = await deployment.startRedis();
  const cluster = new LocalCluster();
  deployment.defer(() => cluster.stop());
  const values = { "redis.url": redis.url, "redis.passwordSecret.name": "" };
  cluster.apply(await render(values));
  const [first, second] = await Promise.all([cluster.startAuthority(0), cluster.startAuthority(1)]);
  await Promise.all([first, second].map(untilReady));
  const sessions = await connect(cluster, { target: `${second.ip}:7443` });
  const { token } = await sessions.create({ subject: "ada" });
  await first.process.kill("SIGTERM");
  const restoreRedis = await backUp(redis);
  await sessions.revoke({ token });
  await sessions.close();
  expect(await second.process.kill("SIGTERM")).toEqual({ code: 0, signal: null });
  await restoreRedis();
  const restoring = await render({ ...values, "restore.journals": 2 });
  const journals = [
    "/var/lib/coatcheck/journal",
    `${cluster.claim("journal-coatcheck-1")}/journal`,
  ];

  const { spec } = find(restoring, "Pod", "coatcheck-restore-0");
  await outputOf(cluster.exec(spec, ["restore", "--journal", ...journals]));

  await untilReady(await cluster.startAuthority(0));
  expect(await (await connect(cluster)).validate(token)).toMatchObject({ outcome: "revoked" });
});

// With VOTING, the pods 0 and 1 become ready only if each votes under its own name.
it.each([
  ["server", VOTING],
  ["dangerous-plaintext", {}],
])("serves with service keys in the mode %s, with %j", async (mode, voting) => {
  const keys = { login: "a".repeat(64), edge: "b".repeat(64) };
  const { cluster } = await install({
    ...voting,
    "authority.tls.mode": mode,
    "edge.tls.mode": mode,
    "edge.serviceKeySecret.name": "edge-key",
    "authority.config.callers": Object.entries(keys).map(([name, key]) => ({
      name,
      roles: ["issuer", "validator"],
      tenants: ["acme"],
      service_key_hashes: [`sha256:${hash("sha256", key)}`],
    })),
  });
  cluster.secrets.set("edge-key", { key: keys.edge });
  const [, , edge] = await startPods(cluster);
  const ca = mode === "server" ? cluster.ca.cert : undefined;
  const credentials = ca === undefined ? "plaintext" : { rootCertificates: ca };
  const sessions = await connect(cluster, { credentials, serviceKey: keys.login });
  const { token } = await sessions.create({ subject: "ada" });

  const { headers } = await check(edge, token.reveal(), ca && { ca });

  expect(headers["x-session-subject"]).toBe("ada");
});

/** Starts a Redis with the sample ACL and mutual TLS, and applies the chart. */
async function install(overrides: object = {}): Promise<Installation> {
  const cluster = new LocalCluster();
  const samples = new SampleRedis();
  onTestFinished(async () => {
    await cluster.stop();
    await samples.close();
  });
  const redis = await samples.startNode({
    ...tlsConfig(cluster.ca, "IP:127.0.0.1"),
    "min-replicas-to-write": "0",
  });
  const { cert, key } = cluster.ca.issue({ names: "DNS:coatcheck" });
  cluster.secrets.set("redis", { password: passwordOf("coatcheck") });
  cluster.secrets.set("redis-tls", { "tls.crt": cert, "tls.key": key, "ca.crt": cluster.ca.cert });
  const values = {
    "redis.url": `rediss://coatcheck:@127.0.0.1:${redis.port}`,
    "redis.caSecret.name": "redis-tls",
    "redis.certificateSecretName": "redis-tls",
    ...overrides,
  };
  cluster.apply(await render(values));
  return { cluster, redis, values };
}

async function startPods(cluster: LocalCluster): Promise<[LocalPod, LocalPod, LocalPod]> {
  const pods = await Promise.all([
    cluster.startAuthority(0),
    cluster.startAuthority(1),
    cluster.startEdge(),
  ]);
  await Promise.all(pods.map(untilReady));
  return pods;
}

async function untilReady(pod: LocalPod): Promise<void> {
  await eventually(async () => (await pod.probe("readinessProbe")) === 200, { intervalMs: 100 });
}

/** Connects as the caller `login`. */
async function connect(
  { ca, authorityIps }: LocalCluster,
  options: Partial<Pick<SessionClientOptions, "target" | "credentials" | "serviceKey">> = {},
): Promise<SessionClient> {
  const { cert, key } = ca.issue({ names: "DNS:login.auth.svc" });
  const sessions = deployment.sdk(`${String(authorityIps[0])}:7443`, {
    credentials: { rootCertificates: ca.cert, certificateChain: cert, privateKey: key },
    clientName: "login",
    ...options,
  });
  await sessions.ready();
  return sessions;
}

function asProxy({ ca }: LocalCluster): RequestOptions {
  const { cert, key } = ca.issue({ names: "DNS:proxy" });
  return { ca: ca.cert, cert, key };
}

/** Sends the edge an authorization check on a new connection, as a proxy does. */
async function check(
  { ip }: LocalPod,
  token: string,
  tls: RequestOptions | undefined,
): Promise<Pick<IncomingMessage, "statusCode" | "headers"> & { serialNumber: string }> {
  const request = (tls === undefined ? getHttp : getHttps)({
    ...{ host: ip, port: 7480, path: "/v1/auth/user", agent: false, servername: EDGE_HOST, ...tls },
    headers: { authorization: `Bearer ${token}`, "x-forwarded-method": "GET" },
  });
  const [response] = (await once(request, "response")) as [IncomingMessage];
  const { socket } = response;
  const certificate = socket instanceof TLSSocket ? socket.getPeerCertificate() : undefined;
  const { statusCode, headers } = response.resume();
  return { statusCode, headers, serialNumber: certificate?.serialNumber ?? "" };
}
