import { writeFileSync } from "node:fs";
import { Agent, get } from "node:https";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";

import type { SessionClient } from "@coatcheck/client";
import { omitIpServerName } from "@coatcheck/proto";
import { Client, credentials } from "@grpc/grpc-js";
import { loadSync, type MethodDefinition } from "@grpc/proto-loader";
import { expect, it, onTestFinished } from "vitest";

import { createTestClient } from "../../kit/clients/sdk.ts";
import { callersSection } from "../../kit/deployment/callers.ts";
import type { AuthorityProcess } from "../../kit/deployment/deployment.ts";
import { deployment } from "../../kit/deployment/vitest.ts";
import { type Child, ROOT } from "../../kit/process/child.ts";
import { eventually } from "../../kit/time/eventually.ts";
import { type Certificate, RenewedFiles } from "../../kit/tls/certificates.ts";

/*
 * Replaces every certificate and the CA of a deployment under load, as the manual describes: two
 * authority instances, an edge with mutual TLS on both sides, an SDK client and `coatcheck watch`.
 */

/** The lifetime of the short-lived certificates, which leaves a busy machine time for two reloads. */
const LIFETIME_MS = 20_000;

const PARTIES = {
  authority: { names: "IP:127.0.0.1", renewal: "in-place" },
  edgeServer: { names: "IP:127.0.0.1", renewal: "symlink" },
  edgeClient: { names: "DNS:service", renewal: "symlink" },
  service: { names: "DNS:service", renewal: "rename" },
} as const;
type Files = Record<keyof typeof PARTIES, RenewedFiles>;

const { Check } = loadSync("envoy/service/auth/v3/external_auth.proto", {
  includeDirs: [`${ROOT}server/edge/proto`],
  defaults: true,
})["envoy.service.auth.v3.Authorization"] as {
  Check: MethodDefinition<object, { status: { code: number } }>;
};

/** The TLS settings with which the test calls the edge, as its proxy. */
interface Proxy {
  ca: Buffer;
  identity: Certificate;
}

interface Fleet {
  readonly target: string;
  readonly edge: { readonly child: Child; http: string; grpc: string; health: string };
  readonly instances: AuthorityProcess[];
  readonly watch: Child;
  readonly restart: (index: number) => Promise<void>;
  readonly stopRedis: () => Promise<unknown>;
}

function startCommand(args: readonly string[]): Child {
  return deployment.startChild("server/src/cli/coatcheck.ts", { args });
}

async function deploy(folder: string, files: Files): Promise<Fleet> {
  const redis = await deployment.startRedis();
  const roles = ["validator", "issuer", "revoker"];
  const callers = callersSection([{ name: "service", roles, tenants: "*", dnsNames: ["service"] }]);
  const limits = { event_loop_delay_max: "0s", store_wait_max: "10s" };
  const [configuration, rules] = [join(folder, "authority.yaml"), join(folder, "edge.yaml")];
  writeFileSync(configuration, JSON.stringify({ ...callers, limits }));
  writeFileSync(rules, JSON.stringify({ tenant: "acme", rules: { user: {} } }));
  const env = {
    COATCHECK_CONFIG: configuration,
    COATCHECK_LOG_LEVEL: "info",
    COATCHECK_MAX_STALENESS: "10s",
    COATCHECK_TLS_CERT: files.authority.certPath,
    COATCHECK_TLS_KEY: files.authority.keyPath,
    COATCHECK_TLS_CLIENT_CA: files.authority.caPath,
  };
  async function start(port?: number): Promise<AuthorityProcess> {
    return await deployment.startAuthorityProcess({
      redisUrl: redis.url,
      env,
      ...(port !== undefined && { port }),
    });
  }
  const instances = await Promise.all([start(), start()]);
  const target = `ipv4:${instances.map(({ address }) => address).join()}`;
  const { certPath, keyPath, caPath } = files.edgeServer;
  const child = startCommand([
    ...[`--target=${target}`, ...files.edgeClient.flags, "edge", rules],
    ...["--http=0", "--grpc=0", "--health=0"],
    ...[`--tls-cert=${certPath}`, `--tls-key=${keyPath}`, `--tls-client-ca=${caPath}`],
  ]);
  const watch = startCommand([`--target=${target}`, ...files.service.flags, "watch"]);
  const [, http = "", grpc = "", health = ""] = await child.waitForLine(
    /listens: http (\S+), grpc (\S+), health (\S+)/,
  );
  await eventually(async () => (await readiness(health)) === "ok\n");
  return {
    ...{ target, instances, watch, edge: { child, http, grpc, health } },
    stopRedis: () => redis.close(),
    async restart(index) {
      await instances[index]?.child.kill("SIGTERM");
      instances[index] = await start(instances[index]?.port);
    },
  };
}

async function readiness(address: string): Promise<string> {
  return await (await fetch(`http://${address}/readyz`)).text();
}

/** Checks a token over HTTPS. The agent keeps its connections alive, unless it is `false`. */
async function overHttps(
  url: string,
  { ca, identity, agent }: Proxy & { agent: Agent | false },
  token: string,
): Promise<unknown> {
  const headers = { "x-forwarded-method": "GET", authorization: `Bearer ${token}` };
  return await new Promise((resolve, reject) => {
    get(url, { ca, cert: identity.cert, key: identity.key, agent, headers }, (response) => {
      resolve(response.resume().statusCode);
    }).on("error", reject);
  });
}

/** Checks a token over a new gRPC connection, and returns 0 if it is allowed. */
async function overGrpc(address: string, { ca, identity }: Proxy, token: string): Promise<unknown> {
  const tls = omitIpServerName(credentials.createSsl(ca, identity.key, identity.cert));
  const client = new Client(address, tls);
  const http = { method: "GET", headers: { authorization: `Bearer ${token}` } };
  const attributes = { contextExtensions: { rule: "user" }, request: { http } };
  return await new Promise((resolve) => {
    client.makeUnaryRequest(
      Check.path,
      Check.requestSerialize,
      Check.responseDeserialize,
      { attributes },
      (error, reply) => {
        client.close();
        resolve(error ?? reply?.status.code);
      },
    );
  });
}

/** Creates, checks and revokes sessions until it is stopped. Each session is a cache miss. */
function startLoad(service: SessionClient, { edge }: Fleet, proxy: Proxy) {
  const load = { rounds: 0, failures: [] as string[], isStopped: false };
  const agent = new Agent({ keepAlive: true });
  const url = `https://${edge.http}/v1/auth/user`;
  async function round(): Promise<void> {
    const { session, token } = await service.create({ subject: `user-${(load.rounds += 1)}` });
    const results = await Promise.all([
      overHttps(url, { ...proxy, agent }, token.reveal()),
      overHttps(url, { ...proxy, agent: false }, token.reveal()),
      overGrpc(edge.grpc, proxy, token.reveal()),
      service
        .validate(token.reveal())
        .then((result) => (result.kind === "unavailable" ? result.reason : result.kind)),
    ]);
    if (results.join() !== "200,200,0,valid") throw new Error(results.join());
    await service.revoke({ sessionId: session.sessionId });
  }
  const workers = Array.from({ length: 3 }, async () => {
    while (!load.isStopped) {
      await round().catch((error: unknown) => load.failures.push(String(error)));
      await sleep(50);
    }
  });
  async function stop(): Promise<typeof load> {
    load.isStopped = true;
    await Promise.all(workers);
    agent.destroy();
    return load;
  }
  onTestFinished(async () => {
    await stop();
  });
  return stop;
}

/** Changes the files of every party, and waits until the servers have loaded theirs. */
async function renewAll(
  { instances, edge }: Fleet,
  files: Files,
  change: (names: string) => Parameters<RenewedFiles["renew"]>[0],
): Promise<void> {
  const servers = [edge, ...instances].map(({ child }) => ({ child, before: reloadsOf(child) }));
  for (const party of Object.keys(PARTIES) as (keyof Files)[]) {
    files[party].renew(change(PARTIES[party].names));
  }
  await eventually(() => servers.every(({ child, before }) => reloadsOf(child) > before));
}

function reloadsOf({ stdout, stderr }: Child): number {
  return (stdout + stderr).split("the TLS certificates were reloaded").length;
}

it("fails no request while every certificate and the CA are replaced", async () => {
  const [oldCa, ca] = [
    deployment.certificateAuthority("old"),
    deployment.certificateAuthority("new"),
  ];
  const files = Object.fromEntries(
    Object.entries(PARTIES).map(([party, { names, renewal }]) => {
      const first = oldCa.issue({ names });
      return [party, new RenewedFiles(ca.folder, renewal, { ca: oldCa.cert, ...first })];
    }),
  ) as Files;
  const oldProxy = oldCa.issue({ names: "DNS:proxy" });
  const proxy = { ca: oldCa.cert, identity: oldProxy };
  const fleet = await deploy(ca.folder, files);
  const { edge, watch, target } = fleet;
  const own = { credentials: files.service.credentials };
  await using service = createTestClient(target, own);
  const stop = startLoad(service, fleet, proxy);

  proxy.ca = Buffer.concat([oldCa.cert, ca.cert]);
  await renewAll(fleet, files, () => ({ ca: proxy.ca }));
  const expiresAtMs = Date.now() + LIFETIME_MS;
  await renewAll(fleet, files, (names) => oldCa.issueBetween(names, Date.now(), expiresAtMs));
  await using early = createTestClient(fleet.instances[1]?.address ?? "", own);
  await early.create({});
  proxy.identity = ca.issue({ names: "DNS:proxy" });
  await renewAll(fleet, files, (names) => ca.issue({ names }));
  proxy.ca = ca.cert;
  await renewAll(fleet, files, () => ({ ca: ca.cert }));
  for (const { address } of fleet.instances) {
    await using newcomer = createTestClient(address, own);
    await newcomer.ready();
  }
  // The restarts end every connection that was opened with an old certificate.
  await fleet.restart(0);
  await sleep(Math.max(0, expiresAtMs - Date.now()));
  // An open connection outlives its certificates.
  await early.create({});
  await fleet.restart(1);
  await sleep(1000);
  const { rounds, failures } = await stop();

  expect(failures, `of ${rounds} rounds`).toEqual([]);
  const { sessionId } = (await service.create({ subject: "last" })).session;
  await service.revoke({ sessionId });
  await watch.waitForLine(new RegExp(sessionId));
  const stale = { ca: ca.cert, identity: oldProxy, agent: false } as const;
  await expect(overHttps(`https://${edge.http}/livez`, stale, "")).rejects.toThrow();
  expect(await readiness(edge.health)).toBe("ok\n");
  await fleet.stopRedis();
  await eventually(async () => (await readiness(edge.health)).includes("store-unavailable"));
});
