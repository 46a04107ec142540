// The SDK through real gRPC proxies with their default settings (P-120).

import type { Authority } from "#server/authority/create-authority.ts";
import { systemClock } from "@coatcheck/client";
import { describe, expect, it, vi } from "vitest";

import { instanceOfSyncStream, SteppedSdk } from "../../kit/clients/stepped-sdk.ts";
import { deployment } from "../../kit/deployment/vitest.ts";
import { freePort } from "../../kit/process/free-port.ts";
import { startGrpcProxy } from "../../kit/reverse-proxies/grpc-proxy.ts";
import { parseSeries, scrape } from "../../kit/telemetry/prometheus.ts";
import { eventually } from "../../kit/time/eventually.ts";
import { ManualClock } from "../../kit/time/manual-clock.ts";

const HOST = "127.0.0.1";
const CONCURRENCY = 32;
/** An item takes more than 70 bytes, so this many exceed nginx's `client_max_body_size` of 1 MB. */
const ITEMS = 16_000;

async function startInstance(url: string, port?: number): Promise<Authority> {
  const authority = await deployment.startAuthority({
    // A reserved port, so that no other test's authority takes it while this instance is stopped.
    listen: { host: HOST, port: port ?? (await freePort()) },
    metricsListen: { host: HOST, port: 0 },
    drainReconnectMs: 100,
    redis: { url },
  });
  await eventually(() => authority.isReady);
  return authority;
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

/** Advances a clock, more slowly than real time, until the call has ended. */
async function advanceUntil<Result>(call: Promise<Result>, clock: ManualClock): Promise<Result> {
  const onEnd = vi.fn();
  call.then(onEnd, onEnd);
  await eventually(
    () => {
      clock.advance(2);
      return onEnd.mock.calls.length > 0;
    },
    { intervalMs: 5 },
  );
  return await call;
}

describe.each(["nginx", "Envoy"] as const)("validations through %s", (name) => {
  /** Starts two instances behind the proxy, and an SDK that validates without pause. */
  async function startLoad() {
    const redis = await deployment.startRedis();
    const instances = [await startInstance(redis.url), await startInstance(redis.url)] as const;
    const service = deployment.sdk(await startGrpcProxy(name, instances), { cacheEntriesMax: 0 });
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
    const service = deployment.sdk(await startGrpcProxy(name, instances));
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
    const address = await startGrpcProxy(name, instances);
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
    const address = await startGrpcProxy("nginx", [instance], {
      locations: "location ~ Syncs$ { return 403; }",
    });
    const sdk = await deployment.use(new SteppedSdk(address)).start();

    await sdk.sync(5);

    expect([sdk.syncFailures, instance.stats().syncs]).toEqual([0, 6]);
    expect(await callsOf("StreamSyncs", instance)).toBe(0);
  });
});

describe("writes through an nginx that refuses the write streams (P-117)", () => {
  it.each([403, 404, 405])("are unary calls after HTTP status %i", async (code) => {
    const instance = await startInstance((await deployment.startRedis()).url);
    const address = await startGrpcProxy("nginx", [instance], {
      locations: `location ~ Writes$ { return ${code}; }`,
    });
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
    const address = await startGrpcProxy(name, [cutOffInstance, await startInstance(redis.url)]);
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

describe.each(["Envoy", "Caddy", "Traefik", "HAProxy"] as const)(
  "an SDK behind %s (P-86)",
  (name) => {
    it("is served while one of two instances has stopped", async () => {
      const instance = await deployment.startAuthority();
      // To the proxy, each path is an instance that can stop without a drain.
      const paths = [await deployment.startProxy(instance), await deployment.startProxy(instance)];
      const address = await startGrpcProxy(name, paths, { defaults: "option redispatch 1" });
      // Time stands still, so that a stall of the machine does not look like a total outage.
      const options = { clock: { ...systemClock, monotonicMs: () => 0 }, cacheEntriesMax: 0 };
      const services = [true, false].map((batching) =>
        deployment.sdk(address, { ...options, batching }),
      );
      for (const service of services) await service.create({ subject: "ada" });

      await paths[0]?.close();

      for (const [at, service] of [...services, ...services].entries()) {
        const logins = Array.from({ length: 8 }, async (_, user) => {
          const { token } = await service.create({ subject: `user-${at}-${user}` });
          expect(await service.validate(token)).toMatchObject({ kind: "valid" });
          expect(await service.revoke({ token })).toMatchObject({ found: true });
        });
        await Promise.all(logins);
      }
    });
  },
);

describe("a write through Traefik (P-113)", () => {
  it("is retried if its instance stops before the result", async () => {
    const path = await deployment.startProxy(await deployment.startAuthority());
    const clock = new ManualClock(Date.now() + 600_000);
    const startMs = clock.monotonicMs();
    const service = deployment.sdk(await startGrpcProxy("Traefik", [path]), { clock });
    await service.create({ subject: "ada" });
    path.stall("client-to-server");
    const { faultCount } = path;
    const created = service.create({ subject: "grace" });
    await eventually(() => path.faultCount > faultCount);

    path.resetAll();
    path.heal();

    expect(await advanceUntil(created, clock)).toMatchObject({ session: { subject: "grace" } });
    // At the age of 4 s, the end of the stream would reveal the failure too.
    expect(clock.monotonicMs() - startMs).toBeLessThan(4_000);
  });
});

it("serves more clients of one process than nginx has connections, if they only make calls", async () => {
  const address = await startGrpcProxy("nginx", [await deployment.startAuthority()]);
  const clients = Array.from({ length: 600 }, () => deployment.sdk(address, { batching: false }));

  for (const client of clients) await client.create();
  for (const client of clients) expect(await client.list("ada")).toMatchObject({ sessions: [] });
});

describe("a proxy that permanent streams have filled (P-128)", () => {
  const REVOCATIONS = `{ safe_regex: { regex: "/coatcheck.v1.SessionService/(Stream)?Revoke.*" } }`;

  // nginx counts its listener, and both sides of the connections of the two streams.
  it.each([
    ["Envoy", 2],
    ["nginx", 5],
  ] as const)(
    "serves a logout, because the SDK gives up its Sync stream: %s",
    async (name, limit) => {
      const metricsListen = { host: HOST, port: 0 };
      const instance = await deployment.startAuthority({ maxStalenessMs: 3_000, metricsListen });
      const { token } = await instance.api.create();
      const logger = { info: vi.fn(), warn: vi.fn() };
      const sdk = deployment.use(
        new SteppedSdk(await startGrpcProxy(name, [instance], { limit }), { logger }),
      );
      await sdk.start();
      await eventually(async () => (await callsOf("StreamSyncs", instance)) > 0);

      expect(await advanceUntil(sdk.client.revoke({ token }), sdk.clock)).toMatchObject({
        found: true,
      });
      expect(logger.warn).toHaveBeenCalledWith(expect.stringContaining("seems to be full"), {});
    },
  );

  /** Starts an SDK whose two streams take five of nginx's connections. */
  async function fillNginx(limit: number) {
    const metricsListen = { host: HOST, port: 0 };
    const instance = await deployment.startAuthority({ maxStalenessMs: 3_000, metricsListen });
    const { token } = await instance.api.create();
    const address = await startGrpcProxy("nginx", [instance], { limit });
    const logger = { info: vi.fn(), warn: vi.fn() };
    const sdk = await deployment.use(new SteppedSdk(address, { logger })).start();
    await eventually(async () => (await callsOf("StreamSyncs", instance)) > 0);
    const newSdk = deployment.use(new SteppedSdk(address));
    return {
      logger,
      logIn: () => advanceUntil(sdk.client.create({ subject: "ada" }), sdk.clock),
      logOutWithNewSdk: () => advanceUntil(newSdk.client.revoke({ token }), newSdk.clock),
    };
  }

  it("is named as a possible cause if nginx closes connections before the handshake", async () => {
    const { logger, logIn, logOutWithNewSdk } = await fillNginx(5);

    for (const call of [logIn, logOutWithNewSdk]) {
      const result = call();
      await expect(result).rejects.toThrow(/full proxy is one possible cause.*worker_connections/);
      await expect(result).rejects.toMatchObject({ reason: "unreachable", applied: "no" });
    }
    // A TCP load balancer closes connections in the same way if an instance has stopped.
    expect(logger.warn).not.toHaveBeenCalled();
  });

  it("serves the next login if nginx closes connections after the handshake", async () => {
    const { logger, logIn, logOutWithNewSdk } = await fillNginx(6);
    // From here on, nginx closes each SDK's new connection to accept that of the other.
    await expect(logOutWithNewSdk()).rejects.toThrow(/proxy.*worker_connections/);

    // This login reveals the full proxy. It succeeds only if nginx happens to respond with 500.
    await Promise.allSettled([logIn()]);

    expect(logger.warn).toHaveBeenCalledWith(expect.stringContaining("seems to be full"), {});
    expect(await logIn()).toMatchObject({ session: { subject: "ada" } });
  });

  it("is named in the error, and serves logouts from an Envoy cluster of their own", async () => {
    const instance = await deployment.startAuthority();
    const { token } = await instance.api.create();
    const address = await startGrpcProxy("Envoy", [instance], { limit: 1, separate: REVOCATIONS });
    const watcher = deployment.sdk(address, { batching: false });
    watcher.ready().catch(() => undefined);
    await eventually(() => watcher.status().isStreaming);
    const service = deployment.sdk(address);

    await expect(service.create({ subject: "ada" })).rejects.toThrow(/Envoy.*max_requests/);
    expect(await service.revoke({ token })).toMatchObject({ found: true });
  });
});
