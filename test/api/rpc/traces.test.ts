// The spans of an SDK and of an authority in one process. `store/redis/otlp.redis.test.ts` has the export.

import { createAuthorityContext } from "#server/authority/context.ts";
import { createGrpcServer } from "#server/authority/grpc-server.ts";
import { bind } from "#server/transport/bind.ts";
import { ServerCredentials } from "@grpc/grpc-js";
import { context, INVALID_SPAN_CONTEXT, trace } from "@opentelemetry/api";
import { describe, expect, it, onTestFinished } from "vitest";

import { warmCache } from "../../kit/clients/sdk.ts";
import { failure } from "../../kit/clients/session-api.ts";
import { TestSyncStream } from "../../kit/clients/sync-stream.ts";
import { callersSection, newServiceKey } from "../../kit/deployment/callers.ts";
import { deployment } from "../../kit/deployment/vitest.ts";
import { traceService } from "../../kit/telemetry/service-traces.ts";
import { eventually } from "../../kit/time/eventually.ts";
import { tokenInPartition } from "../../unit/client/support/partition-tokens.ts";

const UNSAMPLED = { traceId: "ab".repeat(16), spanId: "cd".repeat(8), traceFlags: 0 };

describe("the traces of a client", () => {
  it("include neither cache hits nor background work that a request started", async () => {
    const authority = await deployment.startAuthority({
      policies: { default: { touchIntervalMs: 0 } },
    });
    using traces = traceService();
    // The key callback runs inside each call, in the context that a gRPC instrumentation would see.
    const callsInTrace: unknown[] = [];
    const key = newServiceKey();
    function serviceKey(): string {
      if (trace.getActiveSpan() !== undefined) callsInTrace.push(trace.getActiveSpan());
      return key;
    }
    const options = { tracerProvider: traces.tracerProvider, serviceKey };

    await using service = await traces.request("start", async () => {
      const started = deployment.sdk(authority, options);
      await started.ready();
      await eventually(() => started.status().isStreaming);
      return started;
    });
    const { token } = await service.create({ subject: "alice" });
    await warmCache(service, token.reveal());
    await traces.request("hit", () => service.validate(token));
    await traces.request("list", () => service.list("alice"));
    await traces.request("close", () => service.close());

    expect(service.status().counters.touchesReported).toBeGreaterThan(0);
    expect(callsInTrace).toHaveLength(1);
    expect(traces.spans().map(({ name }) => name)).toEqual([
      "start",
      "hit",
      "coatcheck.v1.SessionService/ListSessions",
      "list",
      "close",
    ]);
  });
});

describe("the span of a streamed validation", () => {
  async function start() {
    const authority = await deployment.startAuthority();
    const traces = traceService();
    deployment.defer(() => {
      traces[Symbol.dispose]();
    });
    const { tracerProvider } = traces;
    const service = deployment.sdk(authority, { tracerProvider });
    let next = 0;
    return { traces, ask: () => service.validate(tokenInPartition(0, next++)) };
  }

  it("is a child of its own miss, for each sampled caller and no other", async () => {
    const { traces, ask } = await start();

    await Promise.all([
      ask(),
      context.with(trace.setSpanContext(context.active(), UNSAMPLED), ask),
      ...["first", "second", "third"].map((name) => traces.request(name, ask)),
    ]);

    const items = traces
      .spans()
      .filter(({ name }) => name === "coatcheck.v1.SessionService/ValidateSession");
    const misses = traces.spans().filter(({ name }) => name === "coatcheck.validate");
    expect(misses).toHaveLength(3);
    expect(new Set(items.map((item) => item.parentSpanContext?.spanId))).toEqual(
      new Set(misses.map((miss) => miss.spanContext().spanId)),
    );
    expect(items.map(({ attributes }) => attributes["rpc.status_code"])).toEqual([
      "OK",
      "OK",
      "OK",
    ]);
  });

  it("begins no trace for callers whose spans belong to none", async () => {
    const { traces, ask } = await start();

    await context.with(trace.setSpanContext(context.active(), INVALID_SPAN_CONTEXT), () =>
      Promise.all([ask(), ask()]),
    );

    expect(traces.spans().map(({ name }) => name)).toEqual([]);
  });
});

describe("the traces of an authority", () => {
  it("omit Syncs and unauthenticated, forbidden and unsampled calls (S-60)", async () => {
    using traces = traceService();
    const { tracerProvider } = traces;
    trace.setGlobalTracerProvider(tracerProvider);
    const key = newServiceKey();
    const file = deployment.configurationFile(
      callersSection([{ name: "web", roles: ["issuer", "validator"], tenants: ["acme"], key }]),
    );
    const otlp = { hasTraces: true, metrics: undefined, hasOwnDetectors: false };
    // Only the gRPC server is built, because a full start would set up OpenTelemetry for this whole
    // process.
    const server = createGrpcServer(
      createAuthorityContext({ otlp, configurationPath: file.path }),
      {},
    );
    const listen = { host: "127.0.0.1", port: 0 };
    const { address } = await bind(server, listen, ServerCredentials.createInsecure());
    const [unauthenticated, known] = [
      deployment.api(address),
      deployment.api(address, { serviceKey: key }),
    ];
    onTestFinished(() => {
      trace.disable();
      server.forceShutdown();
    });
    const service = deployment.sdk(address, {
      tracerProvider,
      serviceKey: key,
    });

    const syncs = new TestSyncStream(known);
    await syncs.send("sync");
    await syncs.send("renewal");
    await failure(unauthenticated.create());
    await failure(known.create({ tenantId: "globex" }));
    await context.with(trace.setSpanContext(context.active(), UNSAMPLED), () =>
      service.create({ subject: "alice" }),
    );
    await failure(known.create({ policy: "no-such-policy" }));

    expect(traces.spans().map(({ attributes }) => attributes)).toEqual([
      {
        "rpc.system.name": "grpc",
        "rpc.method": "coatcheck.v1.SessionService/CreateSession",
        "rpc.status_code": "INVALID_ARGUMENT",
        "coatcheck.reason": "UNKNOWN_POLICY",
        "coatcheck.scripts": 0,
      },
    ]);
  });
});
