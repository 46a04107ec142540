import { readFileSync } from "node:fs";
import { constants, createServer, type ServerHttp2Stream } from "node:http2";
import type { AddressInfo } from "node:net";

import { systemClock } from "#client/base/clock.ts";
import { directChannel, toChannelCredentials } from "#client/transport/channel-options.ts";
import { probeInstances } from "#client/transport/store-probe.ts";
import type { AuthorityOptions } from "#server/authority/create-authority.ts";
import { silentLog } from "#server/base/log.ts";
import { createMemoryStore } from "#server/store/memory/memory-store.ts";
import { StoreBehindError, StoreUnavailableError } from "#server/store/store-error.ts";
import { Client, credentials } from "@grpc/grpc-js";
import { describe, expect, it, vi } from "vitest";

import { HealthClient } from "../../kit/clients/health.ts";
import { callersSection, newServiceKey } from "../../kit/deployment/callers.ts";
import { deployment } from "../../kit/deployment/vitest.ts";
import { boundStore, wrappedStore } from "../../kit/store/wrapped-store.ts";
import { eventually } from "../../kit/time/eventually.ts";

describe("the SDK keeps its connections (P-118)", () => {
  it.each([
    { reason: "store-unavailable", error: new StoreUnavailableError("one partition", "no") },
    { reason: "behind", error: new StoreBehindError("behind") },
  ])("if calls fail with $reason while one partition is down", async ({ reason, error }) => {
    const authority = await deployment.startAuthority({
      createStore: (options) => {
        const store = createMemoryStore(options);
        const { log } = store;
        return {
          ...boundStore(store),
          sessions: wrappedStore({ before: () => Promise.reject(error) })(options).sessions,
          log: {
            onNotification: (listener) => log.onNotification(listener),
            pull: (partition, ...rest) =>
              partition === 5 ? Promise.reject(error) : log.pull(partition, ...rest),
            pullHistory: (...where) => log.pullHistory(...where),
          },
        };
      },
    });
    const health = deployment.use(
      new HealthClient(authority.address, credentials.createInsecure()),
    );
    const proxy = await deployment.startProxy(authority);
    const service = deployment.sdk(proxy.address);

    for (const untilMs = performance.now() + 1_000; performance.now() < untilMs;) {
      await expect(service.create({ subject: "ada" })).rejects.toMatchObject({ reason });
    }

    expect([await health.check(""), await health.check("store")]).toEqual([
      "NOT_SERVING",
      "SERVING",
    ]);
    expect(proxy.acceptedCount).toBeLessThanOrEqual(3);
  });

  it("and retries beyond its budget if the peer refuses HTTP/2 streams (P-86)", async () => {
    const paths: unknown[] = [];
    let connections = 0;
    const server = createServer()
      .on("session", () => (connections += 1))
      .on("stream", (stream, headers) => {
        paths.push(headers[":path"]);
        stream.on("error", () => undefined).close(constants.NGHTTP2_REFUSED_STREAM);
      });
    await new Promise<void>((resolve) => deployment.use(server).listen(0, "127.0.0.1", resolve));
    const service = deployment.sdk(`127.0.0.1:${(server.address() as AddressInfo).port}`);

    for (let call = 0; call < 10; call += 1) {
      await expect(service.create({ subject: "ada" })).rejects.toMatchObject({
        reason: "overloaded",
        applied: "no",
      });
    }

    expect(paths.filter((path) => String(path).endsWith("/StreamIssuerWrites"))).toHaveLength(30);
    expect(connections).toBeLessThanOrEqual(3);
  });

  it.each([
    ["REFUSED_STREAM", { reason: "overloaded", applied: "no" }, /full proxy/],
    ["INTERNAL_ERROR", { reason: "unreachable", applied: "unknown" }, /reset the call/],
    ["ENHANCE_YOUR_CALM", { reason: "overloaded", applied: "unknown" }, /exhausted/],
  ] as const)(
    "and recognizes %s while it is still writing the request (P-128)",
    async (code, expected, message) => {
      // Without a flow-control window, the client cannot complete its write.
      const server = createServer({ settings: { initialWindowSize: 0 } }).on("stream", (stream) => {
        stream.on("error", () => undefined).close(constants[`NGHTTP2_${code}`]);
      });
      await new Promise<void>((resolve) => deployment.use(server).listen(0, "127.0.0.1", resolve));
      const logger = { info: vi.fn(), warn: vi.fn() };
      const { port } = server.address() as AddressInfo;

      const created = deployment.sdk(`127.0.0.1:${port}`, { logger }).create({ subject: "ada" });

      await expect(created).rejects.toThrow(message);
      await expect(created).rejects.toMatchObject(expected);
      expect(logger.warn).toHaveBeenCalledTimes(code === "REFUSED_STREAM" ? 1 : 0);
    },
  );

  it("and warns once if a proxy refuses its calls as a full nginx does (P-128)", async () => {
    const server = createServer().on("stream", (stream: ServerHttp2Stream) => {
      stream.on("error", () => undefined).respond({ ":status": 500 });
      stream.end("<html>500 Internal Server Error</html>");
    });
    await new Promise<void>((resolve) => deployment.use(server).listen(0, "127.0.0.1", resolve));
    const warnings: string[] = [];
    const logger = { info: () => undefined, warn: (line: string) => warnings.push(line) };
    const { port } = server.address() as AddressInfo;
    const service = deployment.sdk(`127.0.0.1:${port}`, { logger });

    await expect(service.create({ subject: "ada" })).rejects.toThrow(/proxy.*worker_connections/);
    expect(warnings).toEqual([expect.stringContaining("seems to be full")]);
  });
});

describe("a direct connection to one address of a target (P-118)", () => {
  it.each([
    { target: "dns:authority.example:7443", isAccepted: true },
    { target: "dns://10.0.0.53/authority.example.", isAccepted: true },
    { target: "ipv6:[::2]:7443,[::3]:7443", isAccepted: true },
    { target: "dns:///other.example:7443", isAccepted: false },
  ])("verifies the certificate against the name in $target", async ({ target, isAccepted }) => {
    const ca = deployment.certificateAuthority();
    const { certPath, keyPath } = ca.issue({ names: "DNS:authority.example,IP:::2,IP:127.0.0.1" });
    const { port } = await deployment.startAuthority({ tls: { certPath, keyPath } });
    const trust = toChannelCredentials({ rootCertificates: readFileSync(ca.path) });
    // The target is only a name here. The connection goes to loopback.
    const client = deployment.use(
      new Client(`dns:///127.0.0.1:${port}`, trust, directChannel(target)),
    );

    if (isAccepted)
      await eventually(async () => (await probeInstances(client, systemClock)).healthy.length > 0);
    else expect((await probeInstances(client, systemClock)).healthy).toEqual([]);
  });
});

describe("the SDK's revocations (P-119)", () => {
  it.each([
    { watch: "the same address", isSeparate: false },
    { watch: "another address", isSeparate: true },
  ])("pass a saturated calls connection, with the stream at $watch", async ({ isSeparate }) => {
    const held: (() => void)[] = [];
    let isHolding = false;
    const authority = await deployment.startAuthority({
      limits: { streamsPerConnectionMax: 2 },
      createStore: wrappedStore({
        before: async (method) => {
          if (isHolding && method.startsWith("create")) {
            await new Promise<void>((resolve) => held.push(resolve));
          }
        },
      }),
    });
    const proxy = await deployment.startProxy(authority);
    const service = deployment.sdk(
      proxy.address,
      isSeparate ? { watchTarget: authority.address } : {},
    );
    await service.ready();
    const { session } = await service.create({ subject: "ada" });
    isHolding = true;
    // Logins may use half of the stream's credit. A signal makes a write a unary call.
    const { signal } = new AbortController();
    const creates = Array.from({ length: 300 }, (_, at) =>
      service.create({ subject: `user-${at}` }),
    );
    await eventually(() => held.length === 128);
    creates.push(...Array.from({ length: 20 }, () => service.create({ subject: "cy", signal })));
    await eventually(() => held.length === 129);

    await service.revoke({ sessionId: session.sessionId });
    await service.revokeSubject("eve");
    await service.revokeTenant();

    expect(held).toHaveLength(129);
    expect(proxy.connectionCount).toBe(3);
    isHolding = false;
    for (const release of held) release();
    await Promise.all(creates);
  });
});

describe("SDK clients of one caller at one address", () => {
  async function startFleet(count: number, limits: AuthorityOptions["limits"] = {}) {
    const serviceKey = newServiceKey();
    const configuration = callersSection([
      { name: "shop", roles: ["validator"], tenants: "*", key: serviceKey },
    ]);
    const authorityLines: object[] = [];
    const sdkLines: object[] = [];
    const { address } = await deployment.startAuthority({
      configuration,
      limits,
      log: { ...silentLog, warn: (fields, message) => authorityLines.push({ ...fields, message }) },
    });
    const logger = {
      info: () => undefined,
      warn: (message: string, fields?: object) => sdkLines.push({ ...fields, message }),
    };
    const sdks = Array.from({ length: count }, () =>
      deployment.sdk(address, { serviceKey, logger }),
    );
    await Promise.all(sdks.map((sdk) => sdk.ready()));
    return { sdks, authorityLines, sdkLines };
  }

  it("all get a revocation stream by default", async () => {
    const { sdks, authorityLines } = await startFleet(12);

    await eventually(() => sdks.every((sdk) => sdk.status().isStreaming));
    expect(authorityLines).not.toContainEqual(expect.objectContaining({ caller: "shop" }));
  });

  it.each([
    { limit: "streams_per_peer_max", limits: { streamsPerPeerMax: 1 } },
    { limit: "watchers_max", limits: { watchersMax: 1 } },
  ])("and the authority log a stream that $limit refuses, once", async ({ limit, limits }) => {
    const { sdks, authorityLines, sdkLines } = await startFleet(2, limits);

    const refused = await eventually(() =>
      sdks.find((sdk) => sdk.status().counters.streamsEnded >= 2),
    );

    await eventually(() => refused.status().lastFailure?.cause === "too-many-watchers");
    expect(refused.status().isStreaming).toBe(false);
    expect(sdkLines).toContainEqual(expect.objectContaining({ cause: "too-many-watchers", limit }));
    expect(authorityLines.filter((line) => "limit" in line)).toMatchObject([
      { caller: "shop", limit, message: expect.stringContaining("raise the limit") as string },
    ]);
  });
});
