// The SDK's item streams through real gRPC proxies with their default settings (P-120).

import { once } from "node:events";
import { writeFileSync } from "node:fs";
import { connect } from "node:net";
import { join } from "node:path";

import type { Authority } from "#server/authority/create-authority.js";
import { describe, expect, it } from "vitest";

import { instanceOfSyncStream, SteppedSdk } from "../../kit/clients/stepped-sdk.js";
import { deployment } from "../../kit/deployment/vitest.js";
import { freePort } from "../../kit/process/free-port.js";
import { launch } from "../../kit/reverse-proxies/start-proxy.js";
import { parseSeries, scrape } from "../../kit/telemetry/prometheus.js";
import { eventually } from "../../kit/time/eventually.js";

const HOST = "127.0.0.1";
const CONCURRENCY = 32;
/** An item takes more than 70 bytes, so this many exceed nginx's `client_max_body_size` of 1 MB. */
const ITEMS = 16_000;

const CONFIGURATIONS = {
  nginx: (port: number, upstreams: readonly number[], locations = "") => `
    pid nginx.pid;
    error_log stderr;
    events {}
    http {
      access_log off;
      client_body_temp_path tmp; proxy_temp_path tmp;
      fastcgi_temp_path tmp; uwsgi_temp_path tmp; scgi_temp_path tmp;
      upstream authority { ${upstreams.map((one) => `server ${HOST}:${one};`).join(" ")} }
      server {
        listen ${HOST}:${port} http2;
        ${locations}
        location / { grpc_pass grpc://authority; }
      }
    }`,
  Envoy: (port: number, upstreams: readonly number[]) => `
    static_resources:
      listeners:
      - address: ${envoyAddress(port)}
        filter_chains:
        - filters:
          - name: http
            typed_config:
              "@type": type.googleapis.com/envoy.extensions.filters.network.http_connection_manager.v3.HttpConnectionManager
              stat_prefix: authority
              route_config:
                virtual_hosts:
                - name: all
                  domains: ["*"]
                  routes: [{ match: { prefix: / }, route: { cluster: authority } }]
                  retry_policy:
                    retry_on: connect-failure
                    host_selection_retry_max_attempts: 3
                    retry_host_predicate:
                    - name: previous_hosts
                      typed_config: { "@type": type.googleapis.com/envoy.extensions.retry.host.previous_hosts.v3.PreviousHostsPredicate }
              http_filters:
              - name: router
                typed_config: { "@type": type.googleapis.com/envoy.extensions.filters.http.router.v3.Router }
      clusters:
      - name: authority
        circuit_breakers: { thresholds: [{ max_retries: 1024 }] }
        load_assignment:
          cluster_name: authority
          endpoints:
          - lb_endpoints: [${upstreams.map((one) => `{ endpoint: { address: ${envoyAddress(one)} } }`).join(", ")}]
        typed_extension_protocol_options:
          envoy.extensions.upstreams.http.v3.HttpProtocolOptions:
            "@type": type.googleapis.com/envoy.extensions.upstreams.http.v3.HttpProtocolOptions
            explicit_http_config: { http2_protocol_options: {} }`,
};

function envoyAddress(port: number): string {
  return `{ socket_address: { address: ${HOST}, port_value: ${port} } }`;
}

async function startInstance(url: string, port = 0): Promise<Authority> {
  const authority = await deployment.startAuthority({
    listen: { host: HOST, port },
    metricsListen: { host: HOST, port: 0 },
    drainReconnectMs: 100,
    redis: { url },
  });
  await eventually(() => authority.isReady);
  return authority;
}

/** Starts a proxy in front of the instances, and returns its address. */
async function startProxy(
  name: keyof typeof CONFIGURATIONS,
  instances: readonly Authority[],
  nginxLocations?: string,
): Promise<string> {
  const port = await freePort();
  const folder = deployment.folder();
  const file = join(folder, name === "Envoy" ? "envoy.yaml" : "nginx.conf");
  const upstreams = instances.map((instance) => instance.port);
  writeFileSync(file, CONFIGURATIONS[name](port, upstreams, nginxLocations));
  const child = deployment.adopt(launch(name, file, port));
  await eventually(async () => {
    if (child.hasEnded) return true;
    const socket = connect(port, HOST);
    await once(socket, "connect");
    return socket.destroy();
  });
  if (child.hasEnded) throw new Error(`${name} did not start: ${child.stderr}`);
  return `${HOST}:${port}`;
}

/** Returns how many calls of a method the instances have completed with OK. */
async function callsOf(method: string, ...instances: readonly Authority[]): Promise<number> {
  const scrapes = await Promise.all(instances.map((one) => scrape(one.metricsAddress ?? "")));
  return scrapes
    .flatMap(({ text }) => parseSeries(text))
    .filter(({ name }) => name === "rpc_server_call_duration_count")
    .filter(({ labels }) => labels["rpc_method"]?.endsWith(`/${method}`) === true)
    .filter(({ labels }) => labels["rpc_response_status_code"] === "OK")
    .reduce((sum, { value }) => sum + value, 0);
}

describe.each(["nginx", "Envoy"] as const)("validations through %s", (name) => {
  /** Starts two instances behind the proxy, and an SDK that validates without pause. */
  async function startLoad() {
    const redis = await deployment.startRedis();
    const instances = [await startInstance(redis.url), await startInstance(redis.url)] as const;
    const service = deployment.sdk(await startProxy(name, instances), { cacheEntriesMax: 0 });
    await service.ready();
    const sessions = await Promise.all(
      Array.from({ length: CONCURRENCY }, (_, user) => service.create({ subject: `user-${user}` })),
    );
    const load = { valid: 0, others: [] as unknown[], isRunning: true };
    const workers = sessions.map(async ({ token }) => {
      while (load.isRunning && load.others.length === 0) {
        const result = await service.validate(token);
        if (result.kind === "valid") load.valid += 1;
        else load.others.push(result);
      }
    });
    async function validateMore(count: number): Promise<void> {
      const goal = load.valid + count;
      await eventually(() => load.valid >= goal || load.others.length > 0);
    }
    async function stop(): Promise<unknown[]> {
      load.isRunning = false;
      await Promise.all(workers);
      return load.others;
    }
    return { redis, instances, validateMore, stop };
  }

  it("all succeed past 1 MB of requests, on a few streams", async () => {
    const { instances, validateMore, stop } = await startLoad();

    await validateMore(ITEMS);

    expect(await stop()).toEqual([]);
    expect(await callsOf("ValidateSession", ...instances)).toBeGreaterThanOrEqual(ITEMS);
    expect(await callsOf("StreamValidations", ...instances)).toBeGreaterThanOrEqual(3);
    expect(await callsOf("StreamValidations", ...instances)).toBeLessThan(20);
  });

  it("all succeed while the instance that serves the stream restarts", async () => {
    const { redis, instances, validateMore, stop } = await startLoad();
    await validateMore(100);
    const [first, second] = instances;
    const [serving, other] =
      (await callsOf("StreamValidations", first)) > 0 ? [first, second] : [second, first];

    await serving.drain();
    await validateMore(100);
    await startInstance(redis.url, serving.port);
    await validateMore(100);

    expect(await stop()).toEqual([]);
    expect(await callsOf("StreamValidations", other)).toBeGreaterThan(0);
  });
});

describe.each(["nginx", "Envoy"] as const)("writes through %s", (name) => {
  it("each take effect once, past 1 MB of requests and while an instance drains", async () => {
    const redis = await deployment.startRedis();
    const instances = [await startInstance(redis.url), await startInstance(redis.url)] as const;
    const service = deployment.sdk(await startProxy(name, instances));
    async function write(user: number): Promise<void> {
      const { session, token } = await service.create({ subject: `user-${user}` });
      for (let version = 1; version <= 12; version += 1) {
        const set = { large: String(version).repeat(4_000) };
        const updated = await service.update(session.sessionId, { set, expectedVersion: version });
        expect(updated.session.version).toBe(version + 1);
      }
      expect(await service.revoke({ token })).toMatchObject({ found: true, alreadyRevoked: false });
    }
    async function writeAll(first: number): Promise<void> {
      await Promise.all(Array.from({ length: CONCURRENCY }, (_, user) => write(first + user)));
    }

    await writeAll(0);
    expect(await callsOf("UpdateSession", ...instances)).toBe(12 * CONCURRENCY);
    expect(await callsOf("StreamIssuerWrites", ...instances)).toBeGreaterThanOrEqual(3);
    expect(await callsOf("StreamRevokerWrites", ...instances)).toBeGreaterThan(0);
    await Promise.all([writeAll(CONCURRENCY), instances[0].drain()]);
  });
});

describe.each(["nginx", "Envoy"] as const)("Syncs through %s (P-128)", (name) => {
  it("stay on one stream, which is replaced when its instance restarts", async () => {
    const redis = await deployment.startRedis();
    const instances = [await startInstance(redis.url), await startInstance(redis.url)] as const;
    const address = await startProxy(name, instances);
    const options = { maxStalenessMs: 3_000 };
    // Both forms are measured as SyncRevocations, but the proxy spreads unary calls over instances.
    const unary = deployment.use(new SteppedSdk(address, { ...options, batching: false }));
    expect(await instanceOfSyncStream(await unary.start(), instances)).toBeUndefined();
    const sdk = await deployment.use(new SteppedSdk(address, options)).start();

    const serving = await instanceOfSyncStream(sdk, instances, 10);

    expect([serving !== undefined, sdk.syncFailures]).toEqual([true, 0]);
    expect(await callsOf("StreamSyncs", ...instances)).toBe(1);
    await serving?.drain();
    for (let syncs = 0; syncs < 10; syncs += 1) {
      await sdk.sync();
      expect(sdk.client.status().state).toBe("fresh");
    }
    const running = instances.filter((one) => one !== serving);
    running.push(await startInstance(redis.url, serving?.port));
    await eventually(async () => {
      await sdk.sync();
      return (await callsOf("StreamSyncs", ...running)) > 0;
    });
  });
});

describe("Syncs through an nginx that refuses their stream (P-128)", () => {
  it("are unary calls, and none fails", async () => {
    const instance = await startInstance((await deployment.startRedis()).url);
    const address = await startProxy("nginx", [instance], "location ~ Syncs$ { return 403; }");
    const sdk = await deployment.use(new SteppedSdk(address)).start();

    await sdk.sync(5);

    expect([sdk.syncFailures, instance.stats().syncs]).toEqual([0, 6]);
    expect(await callsOf("StreamSyncs", instance)).toBe(0);
  });
});

describe("writes through an nginx that refuses the write streams (P-117)", () => {
  it.each([403, 404, 405])("are unary calls after HTTP status %i", async (code) => {
    const instance = await startInstance((await deployment.startRedis()).url);
    const address = await startProxy("nginx", [instance], `location ~ Writes$ { return ${code}; }`);
    const service = deployment.sdk(address);

    const { token } = await service.create({ subject: "ada" });

    expect(await service.revoke({ token })).toMatchObject({ found: true });
    expect(await callsOf("CreateSession", instance)).toBe(1);
    expect(await callsOf("StreamIssuerWrites", instance)).toBe(0);
  });
});

describe.each(["nginx", "Envoy"] as const)("an SDK behind %s", (name) => {
  it("is served while one of two instances has lost Redis (P-118)", async () => {
    const redis = await deployment.startRedis();
    const path = await deployment.startProxy(redis);
    const cutOffInstance = await startInstance(`redis://${HOST}:${path.port}`);
    const address = await startProxy(name, [cutOffInstance, await startInstance(redis.url)]);
    await path.close();
    await eventually(() => !cutOffInstance.isReady);

    // Each client opens its own stream, so some of them start on the instance without Redis.
    for (let client = 0; client < 4; client += 1) {
      const service = deployment.sdk(address, { cacheEntriesMax: 0 });
      for (let user = 0; user < 10; user += 1) {
        const { token } = await service.create({ subject: `user-${client}-${user}` });
        expect(await service.validate(token)).toMatchObject({ kind: "valid" });
        await service.revoke({ token });
      }
    }
  });
});
