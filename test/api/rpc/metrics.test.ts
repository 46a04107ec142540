// Tests the metrics of an authority instance by scraping them as Prometheus does.

import { X509Certificate } from "node:crypto";
import { writeFileSync } from "node:fs";
import { request as httpRequest } from "node:http";
import { get, type RequestOptions } from "node:https";
import { connect } from "node:net";

import type { Authority, AuthorityOptions } from "#server/authority/create-authority.ts";
import { StoreUnavailableError } from "#server/store/store-error.ts";
import { HISTOGRAMS, INSTRUMENTS, prometheusName } from "#server/telemetry/instruments.ts";
import {
  GetSessionRequest,
  Propagation,
  ReportRefusalsRequest,
  RevocationReason,
  WatchRevocationsRequest,
} from "@coatcheck/proto";
import { Metadata } from "@grpc/grpc-js";
import { beforeEach, describe, expect, it } from "vitest";

import { type SessionApi, failure, invoke } from "../../kit/clients/session-api.ts";
import { deployment, suiteDeployment } from "../../kit/deployment/vitest.ts";
import { readMetricTable, type MetricRow } from "../../kit/docs/metric-table.ts";
import { wrappedStore } from "../../kit/store/wrapped-store.ts";
import {
  declaredMetrics,
  metricValue,
  parseSeries,
  scrape,
} from "../../kit/telemetry/prometheus.ts";
import { eventually } from "../../kit/time/eventually.ts";
import { PacedClock } from "../../kit/time/paced-clock.ts";
import type { Certificate } from "../../kit/tls/certificates.ts";
import { TestWatch } from "./watch-client.ts";

const METRICS_LISTEN = { host: "127.0.0.1", port: 0 };

/** The metrics that have values only with the Redis store. */
const REDIS_ONLY: readonly string[] = [
  HISTOGRAMS.scripts.name,
  "coatcheck_store_memory_used_bytes",
  "coatcheck_store_memory_limit_bytes",
  "coatcheck_audit_shortfall_bytes",
  "coatcheck_store_voter_missing",
  "coatcheck_store_replicas_in_sync",
  "coatcheck_store_sentinels_answering",
  "coatcheck_store_redundancy_missing",
];

/** This metric has a value only if TLS is configured. */
const CERTIFICATE_EXPIRY = "coatcheck_certificate_expiry_timestamp_seconds";

let authority: Authority;
let api: SessionApi;

async function start(options: Partial<AuthorityOptions> = {}): Promise<void> {
  const clock = deployment.use(new PacedClock());
  authority = await deployment.startAuthority({ metricsListen: METRICS_LISTEN, clock, ...options });
  api = deployment.api(authority);
}

async function read(): Promise<string> {
  return (await scrape(authority.metricsAddress ?? "")).text;
}

/** Makes a variety of calls, because some metrics have no series until they count something. */
async function generateTraffic(): Promise<void> {
  const { token, session } = await api.create();
  await api.validate(token);
  await api.revoke({
    target: { $case: "token", value: token },
    reason: RevocationReason.USER_LOGOUT,
  });
  await failure(api.create({ policy: "no-such-policy" }));
  await failure(api.update({ sessionId: session?.sessionId ?? "" }));
  await api.create({ subject: "strict", policy: "strict" }).catch(() => undefined);
  await api.create({ subject: "strict", policy: "strict" }).catch(() => undefined);
  const report = api.client.reportRefusals.bind(api.client);
  await invoke(report, ReportRefusalsRequest.create({ tenantId: "acme", omitted: 1 }));
  await api.recover({ recoveryToken: "none" });
  await api.sync();
}

describe("the authority's metrics", () => {
  it("are exactly those declared in INSTRUMENTS", async () => {
    await start({ policies: { strict: { maxSessionsPerSubject: 1, limitAction: "deny" } } });
    await generateTraffic();

    const text = await read();

    const table = INSTRUMENTS.map(({ name, kind }) => [prometheusName(name), kind] as const);
    expect([...declaredMetrics(text)]).toEqual(table);
    // After these calls, every metric has a value, except those that need Redis or TLS.
    const scrapedNames = new Set(parseSeries(text).map(({ name }) => name.replace(/_count$/, "")));
    const silent = table.map(([name]) => name).filter((name) => !scrapedNames.has(name));
    expect(silent).toEqual([...REDIS_ONLY, CERTIFICATE_EXPIRY]);
  });

  it("are the same in the manual and in the code", () => {
    const inCode: MetricRow[] = INSTRUMENTS.map(({ name, kind, unit, labels, meaning }) => ({
      name: prometheusName(name),
      kind,
      unit,
      labels: labels.map(prometheusName),
      meaning,
    }));

    expect(readMetricTable("Authority")).toEqual(inCode);
  });

  it("have exactly the labels declared in INSTRUMENTS", async () => {
    await start();
    await generateTraffic();

    const text = await read();

    const labelsOf = new Map(
      INSTRUMENTS.map(({ name, labels }) => [prometheusName(name), labels.map(prometheusName)]),
    );
    for (const { name, labels } of parseSeries(text)) {
      const allowed = labelsOf.get(name) ?? labelsOf.get(name.replace(/_(bucket|count|sum)$/, ""));
      const labelNames = Object.keys(labels).filter((label) => label !== "le");
      expect([name, labelNames]).toEqual([name, allowed]);
    }
  });

  it("have no session, token, subject, tenant or client in a label (S-46)", async () => {
    await start();
    const { token, session } = await api.create({ tenantId: "acme", subject: "alice" });
    await api.validate(token);
    await failure(api.get("00".padEnd(24, "x")));
    const service = deployment.sdk(authority, { clientName: "orders" });
    await service.validate(token);

    const text = await read();

    for (const canary of [token, session?.sessionId ?? "", "acme", "alice", "orders"]) {
      expect(text).not.toContain(canary);
    }
    // Label values must come from fixed names, never from request data, so none may be long.
    const values = new Set(parseSeries(text).flatMap(({ labels }) => Object.values(labels)));
    expect([...values].filter((value) => value.length > 60)).toEqual([]);
  });

  it("start the counters that alerts use at 0, and count a revocation that missed its requested propagation", async () => {
    await start();
    const waits = "coatcheck_propagation_waits_total";
    const before = await read();

    for (const propagation of [Propagation.COMMITTED, Propagation.REPLICATED]) {
      const { token } = await api.create();
      await api.revoke({ target: { $case: "token", value: token }, propagation });
    }

    expect(metricValue(before, "coatcheck_sessions_ended_total", { reason: "token-reuse" })).toBe(
      0,
    );
    expect(metricValue(before, waits, { result: "short" })).toBe(0);
    expect(metricValue(await read(), waits, { result: "short" })).toBe(1);
    expect(metricValue(await read(), waits, { result: "reached" })).toBe(0);
  });

  it("report the earliest expiry in the server's current certificate chain", async () => {
    const ca = deployment.certificateAuthority();
    const { certPath, keyPath, cert } = ca.issue({ names: "IP:127.0.0.1", days: 30 });
    async function expectEndOf(pem: Buffer): Promise<void> {
      const endsAt = Date.parse(new X509Certificate(pem).validTo) / 1000;
      expect(metricValue(await read(), CERTIFICATE_EXPIRY, { certificate: "server" })).toBe(endsAt);
    }
    await start({ tls: { certPath, keyPath } });
    await expectEndOf(cert);

    writeFileSync(certPath, Buffer.concat([cert, ca.cert]));
    authority.reload();

    await expectEndOf(ca.cert);
  });

  it("count rejections per limit, labelled with the limit's configuration key (S-39, S-40)", async () => {
    await start({
      limits: {
        connectionsMax: 1,
        createsPerCallerMax: 2,
        createsPerTenantMax: 1,
        missesPerSessionMax: 1,
        // Rate limits use the real clock, and no window may end during the test.
        rateWindowMs: 600_000,
        streamsPerPeerMax: 1,
      },
    });
    const { token } = await api.create();
    await failure(api.create());
    await api.create({ tenantId: "globex" });
    await failure(api.create({ tenantId: "initech" }));
    for (let count = 0; count < 3; count += 1) {
      await api.validate(token, { tenantId: "globex" }).catch(() => undefined);
    }
    const metadata = new Metadata();
    metadata.set("x-large", "x".repeat(9000));
    await new Promise<void>((resolve) => {
      api.client.getSession(GetSessionRequest.create(), metadata, () => {
        resolve();
      });
    });
    await new Promise((resolve) => {
      connect(authority.port, "127.0.0.1").on("error", resolve).on("close", resolve);
    });

    const text = await read();

    const counts = Object.fromEntries(
      parseSeries(text)
        .filter(({ name }) => name === "coatcheck_limit_refusals_total")
        .map(({ labels, value }) => [labels["limit"] ?? "", value] as const),
    );
    expect(counts).toEqual({
      creates_per_caller_max: 1,
      creates_per_tenant_max: 1,
      creates_per_subject_max: 0,
      changes_per_caller_max: 0,
      changes_per_tenant_max: 0,
      empty_revocations_per_caller_max: 0,
      misses_per_caller_max: 0,
      misses_per_session_max: 2,
      calls_per_caller_max: 0,
      streams_per_peer_max: 0,
      metadata_bytes_max: 1,
      watchers_max: 0,
      transfer_wait_max: 0,
      held_bytes_per_connection_max: 0,
      held_bytes_per_caller_max: 0,
      held_bytes_max: 0,
      connections_max: 1,
      connections_per_caller_max: 0,
    });
  });

  it("count streams rejected by a limit, and count load-shed calls by method", async () => {
    await start({
      limits: { callsInFlightMax: 16, streamsPerPeerMax: 1 },
      createStore: wrappedStore({
        before: async (method) => {
          if (method === "revokeScope") await new Promise((resolve) => setImmediate(resolve));
        },
      }),
    });
    const watches = [1, 2].map(
      () => new TestWatch(api.revocations.watchRevocations(WatchRevocationsRequest.create())),
    );
    await eventually(() => watches.some(({ refusal }) => refusal !== undefined));
    const storm = Array.from({ length: 40 }, () => api.revokeSubject().catch(() => undefined));
    const lists = Array.from({ length: 40 }, () => api.list().catch(() => undefined));
    await Promise.all([...storm, ...lists]);

    const text = await read();

    expect(
      metricValue(text, "coatcheck_limit_refusals_total", { limit: "streams_per_peer_max" }),
    ).toBe(1);
    const rpc_method = "coatcheck.v1.SessionService/ListSessions";
    expect(metricValue(text, "coatcheck_calls_shed_total", { rpc_method })).toBeGreaterThan(0);
    for (const { call } of watches) call.cancel();
  });

  it("count calls by method and status, and failures by reason", async () => {
    await start();
    const { token } = await api.create();
    await api.validate(token);
    await api.validate(token);
    await failure(api.create({ policy: "no-such-policy" }));

    const text = await read();

    const method = "coatcheck.v1.SessionService/ValidateSession";
    const labels = { rpc_method: method, rpc_response_status_code: "OK" };
    expect(metricValue(text, "rpc_server_call_duration_count", labels)).toBe(2);
    expect(metricValue(text, "rpc_server_call_duration_bucket", { ...labels, le: "+Inf" })).toBe(2);
    expect(
      metricValue(text, "rpc_server_call_duration_count", {
        rpc_method: "coatcheck.v1.SessionService/CreateSession",
        rpc_response_status_code: "INVALID_ARGUMENT",
      }),
    ).toBe(1);
    expect(metricValue(text, "coatcheck_call_failures_total", { reason: "UNKNOWN_POLICY" })).toBe(
      1,
    );
    expect(metricValue(text, "coatcheck_validations_total", { outcome: "valid" })).toBe(2);
  });

  it("count sessions created, ended, rejected and active", async () => {
    await start({
      policies: {
        default: { maxSessionsPerSubject: 2 },
        strict: { maxSessionsPerSubject: 1, limitAction: "deny" },
      },
    });
    const first = await api.create({ subject: "logs-out" });
    for (let index = 0; index < 3; index += 1) await api.create({ subject: "evicts" });
    await api.create({ subject: "strict", policy: "strict" });
    await failure(api.create({ subject: "strict", policy: "strict" }));
    await api.revoke({
      target: { $case: "token", value: first.token },
      reason: RevocationReason.USER_LOGOUT,
    });

    const text = await read();

    expect(metricValue(text, "coatcheck_sessions_created_total")).toBe(5);
    expect(metricValue(text, "coatcheck_sessions_ended_total", { reason: "user-logout" })).toBe(1);
    expect(metricValue(text, "coatcheck_sessions_ended_total", { reason: "limit-exceeded" })).toBe(
      1,
    );
    expect(
      metricValue(text, "coatcheck_sessions_rejected_total", { reason: "SESSION_LIMIT_REACHED" }),
    ).toBe(1);
    expect(sum(text, "coatcheck_sessions_active")).toBe(3);
    expect(sum(text, "coatcheck_sessions_kept")).toBe(5);
    expect(sum(text, "coatcheck_log_window_events")).toBe(2);
    expect(metricValue(text, "coatcheck_log_events_total")).toBe(2);
  });

  it("count a retried create only once, and do not count a reused request id as a rejected session", async () => {
    await start();
    const request = { requestId: "once", retrySecret: Buffer.alloc(32, 1) };
    await api.create(request);
    await api.create(request);
    await failure(api.create({ ...request, retrySecret: Buffer.alloc(32, 2) }));

    const text = await read();

    expect(metricValue(text, "coatcheck_sessions_created_total")).toBe(1);
    expect(metricValue(text, "coatcheck_sessions_rejected_total")).toBeUndefined();
  });

  it("report watchers by state, Syncs, and the head and age of the revocation log", async () => {
    await start();
    const { token } = await api.create();
    const service = deployment.sdk(authority);
    await service.validate(token);
    await service.ready();
    await eventually(
      async () => metricValue(await read(), "coatcheck_watchers", { state: "live" }) === 1,
    );

    const text = await read();

    expect(metricValue(text, "coatcheck_watchers", { state: "lagging" })).toBe(0);
    expect(metricValue(text, "coatcheck_watchers_opened_total")).toBe(1);
    expect(metricValue(text, "coatcheck_syncs_total")).toBeGreaterThan(0);
    expect(metricValue(text, "coatcheck_log_head_sequence", { partition: "0" })).toBe(0);
    expect(metricValue(text, "coatcheck_feed_age_seconds", { partition: "15" })).toBeLessThan(1);
  });

  it("report a store outage, and can still be scraped during it", async () => {
    let isUnreachable = false;
    await start({
      createStore: (options) => {
        const store = wrappedStore({})(options);
        return {
          ...store,
          health: () => ({ ...store.health(), isConnected: !isUnreachable }),
          measure: async () => {
            if (isUnreachable) throw new StoreUnavailableError("away", "no");
            return await store.measure();
          },
          log: {
            ...store.log,
            pull: async (...args) => {
              if (isUnreachable) throw new StoreUnavailableError("away", "no");
              return await store.log.pull(...args);
            },
          },
        };
      },
    });
    expect(metricValue(await read(), "coatcheck_ready")).toBe(1);

    isUnreachable = true;
    await eventually(async () => metricValue(await read(), "coatcheck_ready") === 0);

    const text = await read();
    expect(metricValue(text, "coatcheck_store_connected", { store: "memory" })).toBe(0);
    expect(metricValue(text, "coatcheck_pulls_total", { result: "failed" })).toBeGreaterThan(0);
    expect(parseSeries(text).some(({ name }) => name === "coatcheck_sessions_active")).toBe(false);
  });
});

describe("the metrics listener", () => {
  it("is off unless metricsListen is set", async () => {
    authority = await deployment.startAuthority();

    expect(authority.metricsAddress).toBeUndefined();
  });

  it("serves only /metrics, and rejects POST with 405", async () => {
    await start();
    const address = authority.metricsAddress ?? "";

    expect((await scrape(address)).contentType).toContain("text/plain; version=0.0.4");
    expect((await scrape(address, "/metrics?x=1")).status).toBe(200);
    expect((await scrape(address, "/")).status).toBe(404);
    expect((await scrape(address, "/metrics/../debug")).status).toBe(404);
    expect(await post(address)).toBe(405);
  });

  it("responds with an empty 500 to an error and logs only its stack (S-44)", async () => {
    const lines: string[] = [];
    await start({
      createStore: (options) => {
        const store = wrappedStore({})(options);
        return {
          ...store,
          health: () => {
            throw new Error("canary-10.0.0.7:6379");
          },
        };
      },
      log: {
        debug: () => undefined,
        info: () => undefined,
        warn: () => undefined,
        error: (fields, message) => lines.push(JSON.stringify(fields) + message),
      },
    });

    const response = await scrape(authority.metricsAddress ?? "");

    expect(response).toEqual({ status: 500, contentType: "", text: "" });
    expect(lines).toEqual([
      expect.stringMatching(
        /^\{"at":"Error \| at .*collecting the metrics failed, so the scrape gets HTTP status 500$/,
      ),
    ]);
    expect(lines.join()).not.toContain("canary-");
  });

  it("queries the store once for concurrent scrapes", async () => {
    let storeCalls = 0;
    await start({
      createStore: (options) => {
        const store = wrappedStore({})(options);
        return {
          ...store,
          measure: async () => {
            storeCalls += 1;
            return await store.measure();
          },
        };
      },
    });
    const address = authority.metricsAddress ?? "";

    // The requests are sent in one write, so that all of them arrive before the first response.
    const responses = await pipelined(address, 8);

    expect(responses).toBe(8);
    expect(storeCalls).toBe(1);
  });

  it("keeps at most 16 connections open", async () => {
    await start();
    const [host = "", port = ""] = (authority.metricsAddress ?? "").split(":");
    const sockets = await Promise.all(
      Array.from({ length: 40 }, async () => {
        const socket = connect(Number(port), host);
        socket.on("error", () => undefined);
        await new Promise((resolve) => socket.once("connect", resolve));
        return socket;
      }),
    );
    try {
      await eventually(
        () => sockets.filter((socket) => socket.destroyed || socket.closed).length >= 24,
      );
      expect(sockets.filter((socket) => !socket.destroyed)).toHaveLength(16);
    } finally {
      for (const socket of sockets) socket.destroy();
    }
  });

  it("fails to start and cleans up if its port is in use", async () => {
    await start();
    const port = Number((authority.metricsAddress ?? "").split(":")[1]);

    await expect(
      deployment.startAuthority({ metricsListen: { host: "127.0.0.1", port } }),
    ).rejects.toThrow(
      `Cannot serve metrics on 127.0.0.1:${port}: the port is already in use (EADDRINUSE); choose another address in COATCHECK_METRICS_LISTEN`,
    );
  });
});

describe("metrics on a non-loopback address with mutual TLS", () => {
  const suite = suiteDeployment();
  const ca = suite.certificateAuthority();
  const untrustedCa = suite.certificateAuthority("another authority");
  const server = ca.issue({ names: "IP:127.0.0.1" });
  const scraper = ca.issue({ names: "DNS:prometheus" });
  const everywhere = { host: "0.0.0.0", port: 0 };

  beforeEach(async () => {
    await start({
      metricsListen: everywhere,
      tls: { certPath: server.certPath, keyPath: server.keyPath, clientCaPath: ca.path },
    });
  });

  it("are served to a client whose certificate is signed by the client CA", async () => {
    expect(await scrapeOverTls({ ca: ca.cert, cert: scraper.cert, key: scraper.key })).toBe(200);
  });

  it.each<[name: string, options: () => RequestOptions]>([
    ["missing", () => ({})],
    ["from an untrusted CA", () => pair(untrustedCa.issue({ names: "DNS:prometheus" }))],
    ["expired", () => pair(ca.issue({ names: "DNS:prometheus", days: -1 }))],
    ["self-signed", () => pair(ca.selfSigned({ names: "DNS:prometheus" }))],
  ])("are refused to a client whose certificate is %s (S-25, S-26)", async (_name, options) => {
    await expect(scrapeOverTls({ ca: ca.cert, ...options() })).rejects.toThrow();
  });

  it("are refused over TLS 1.1 and in plaintext (S-25)", async () => {
    const client = { ca: ca.cert, cert: scraper.cert, key: scraper.key };
    const old = { minVersion: "TLSv1", maxVersion: "TLSv1.1", ciphers: "ALL@SECLEVEL=0" } as const;

    await expect(scrapeOverTls({ ...client, ...old })).rejects.toThrow();
    await expect(scrape(`127.0.0.1:${metricsPort()}`)).rejects.toThrow();
  });

  it("are served with the new server certificate after its files are replaced and reloaded (S-29)", async () => {
    const renewed = untrustedCa.issue({ names: "IP:127.0.0.1" });
    writeFileSync(server.keyPath, renewed.key);
    writeFileSync(server.certPath, renewed.cert);
    const client = { cert: scraper.cert, key: scraper.key };

    authority.reload();

    await eventually(
      async () => (await scrapeOverTls({ ...client, ca: untrustedCa.cert })) === 200,
    );
    await expect(scrapeOverTls({ ...client, ca: ca.cert })).rejects.toThrow();
  });

  function pair({ cert, key }: Certificate): RequestOptions {
    return { cert, key };
  }

  function metricsPort(): string {
    return (authority.metricsAddress ?? "").split(":").at(-1) ?? "";
  }

  async function scrapeOverTls(options: RequestOptions): Promise<number> {
    const url = `https://127.0.0.1:${metricsPort()}/metrics`;
    return await new Promise<number>((resolve, reject) => {
      get(url, { ...options, agent: false }, (response) => {
        response.resume();
        resolve(response.statusCode ?? 0);
      }).on("error", reject);
    });
  }
});

describe("metrics on a non-loopback address without mutual TLS", () => {
  it("are not served without client certificates unless plaintext is explicitly allowed", async () => {
    await start();

    await expect(
      deployment.startAuthority({ metricsListen: { host: "0.0.0.0", port: 0 } }),
    ).rejects.toThrow("without client certificates, only loopback addresses are allowed");
    const plaintext = await deployment.startAuthority({
      metricsListen: { host: "0.0.0.0", port: 0 },
      dangerousPlaintext: true,
    });
    expect(plaintext.metricsAddress).toMatch(/^0\.0\.0\.0:\d+$/);
  });
});

function sum(text: string, name: string): number {
  return parseSeries(text)
    .filter((series) => series.name === name)
    .reduce((total, { value }) => total + value, 0);
}

async function post(address: string): Promise<number> {
  return await new Promise<number>((resolve, reject) => {
    httpRequest(`http://${address}/metrics`, { method: "POST" }, (response) => {
      response.resume();
      resolve(response.statusCode ?? 0);
    })
      .on("error", reject)
      .end("anything");
  });
}

/** Pipelines `requests` scrapes on one connection, and returns the number of 200 responses. */
async function pipelined(address: string, requests: number): Promise<number> {
  const [host = "", port = ""] = address.split(":");
  const socket = connect(Number(port), host);
  try {
    let text = "";
    socket.setEncoding("utf8").on("data", (chunk: string) => {
      text += chunk;
    });
    socket.write(`GET /metrics HTTP/1.1\r\nhost: ${address}\r\n\r\n`.repeat(requests));
    await eventually(() => text.split("HTTP/1.1 200 OK").length > requests);
    return text.split("HTTP/1.1 200 OK").length - 1;
  } finally {
    socket.destroy();
  }
}
