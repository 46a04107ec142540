// Redis only: the traces and metrics of a real authority, as a third-party OTLP receiver gets them.

import { once } from "node:events";
import { createServer } from "node:net";

import { describe, expect, inject, it, onTestFinished } from "vitest";

import { createTestClient, validationOutcome } from "../../kit/clients/sdk.ts";
import type { AuthorityProcess } from "../../kit/deployment/deployment.ts";
import { deployment } from "../../kit/deployment/vitest.ts";
import { freePort, listeningPort } from "../../kit/process/free-port.ts";
import { startOtlpReceiver } from "../../kit/telemetry/otlp-receiver.ts";
import { traceService } from "../../kit/telemetry/service-traces.ts";
import { eventually } from "../../kit/time/eventually.ts";

const SERVICE = "coatcheck.v1.SessionService";

async function start(env: Readonly<Record<string, string>>): Promise<AuthorityProcess> {
  return await deployment.startAuthorityProcess({
    redisUrl: inject("redisUrl"),
    // A validation waits for at most half of the staleness bound.
    env: { COATCHECK_MAX_STALENESS: "30000", ...env },
  });
}

describe("an authority with a collector", () => {
  it("continues a service's trace down to the script, and records no argument (S-59)", async () => {
    const receiver = await startOtlpReceiver();
    onTestFinished(() => receiver[Symbol.asyncDispose]());
    const { address } = await start({
      ...receiver.env,
      OTEL_TRACES_SAMPLER: "parentbased_traceidratio",
      OTEL_TRACES_SAMPLER_ARG: "0",
    });
    using traces = traceService();
    const { tracerProvider } = traces;
    await using service = createTestClient(address, { tracerProvider });
    await using issuer = createTestClient(address);
    await service.ready();
    const { token, session } = await issuer.create({ subject: "alice" });

    await traces.request("request", async () => {
      await service.validate(token);
      await service.create({ subject: "alice" });
      await service.revoke({ token });
    });

    await eventually(() => receiver.spans().some(({ name }) => name.endsWith("/RevokeSession")));
    const own = traces.spans().map((span) => ({
      ...span.spanContext(),
      parentSpanId: span.parentSpanContext?.spanId,
      name: span.name,
      attributes: span.attributes,
    }));
    const spans = [...own, ...receiver.spans()];
    function below(parentId: string | undefined): string[] {
      return spans
        .filter(({ parentSpanId }) => parentSpanId === parentId)
        .flatMap(({ name, spanId }) => [name, ...below(spanId).map((line) => `  ${line}`)]);
    }
    expect(below(undefined)).toEqual([
      "request",
      "  coatcheck.validate",
      `    ${SERVICE}/ValidateSession`,
      `      ${SERVICE}/ValidateSession`,
      "        EVALSHA validate_session",
      `  ${SERVICE}/CreateSession`,
      `    ${SERVICE}/CreateSession`,
      "      EVALSHA create_session",
      `  ${SERVICE}/RevokeSession`,
      `    ${SERVICE}/RevokeSession`,
      "      EVALSHA revoke_session",
    ]);
    expect(new Set(spans.map(({ traceId }) => traceId)).size).toBe(1);
    expect(receiver.spans().slice(0, 2)).toMatchObject([
      { kind: "SPAN_KIND_CLIENT", attributes: { "db.system.name": "redis" } },
      { kind: "SPAN_KIND_SERVER", attributes: { "rpc.status_code": "OK" } },
    ]);
    for (const argument of [token.reveal(), session.sessionId, "alice", "acme"]) {
      expect(JSON.stringify(spans)).not.toContain(argument);
    }
  });

  it("sends its metrics with their times and its resource, also by gRPC", async () => {
    const receiver = await startOtlpReceiver("grpc");
    onTestFinished(() => receiver[Symbol.asyncDispose]());
    const beforeMs = Date.now();
    await start({
      ...receiver.env,
      OTEL_METRIC_EXPORT_INTERVAL: "200",
      OTEL_RESOURCE_ATTRIBUTES: "deployment.environment.name=staging",
    });

    const sent = await eventually(() => receiver.exports[0]?.resourceMetrics?.[0]);

    expect(sent.resource.attributes).toMatchObject({
      "service.name": "coatcheck",
      "deployment.environment.name": "staging",
    });
    const names = Object.keys(sent.resource.attributes);
    expect(names).toEqual(expect.arrayContaining(["host.name", "service.instance.id"]));
    expect(names).not.toContain("process.command_args");
    const metrics = sent.scopeMetrics.flatMap((scope) => scope.metrics);
    expect(metrics.map(({ name }) => name)).toContain("coatcheck_store_connected");
    for (const { name, sum, gauge, histogram } of metrics) {
      const point = (sum ?? gauge ?? histogram)?.dataPoints?.[0];
      const startMs = Number(point?.["startTimeUnixNano"]) / 1e6;
      expect(startMs, name).toBeGreaterThanOrEqual(beforeMs);
      // The receiver returns this 64-bit value as two 32-bit halves.
      const { high, low } = point?.["timeUnixNano"] as { high: number; low: number };
      expect((high * 2 ** 32 + (low >>> 0)) / 1e6, name).toBeGreaterThan(startMs);
    }
  });

  it("serves and stops while one collector is down and another never responds (S-60)", async () => {
    const silent = createServer((socket) => socket.resume().on("error", () => undefined));
    await once(silent.listen(0, "127.0.0.1"), "listening");
    onTestFinished(() => void silent.close());
    const called = once(silent, "connection");
    const { address, child } = await start({
      OTEL_EXPORTER_OTLP_TRACES_ENDPOINT: `http://127.0.0.1:${listeningPort(silent.address())}`,
      OTEL_EXPORTER_OTLP_TRACES_TIMEOUT: "3600000",
      OTEL_BSP_EXPORT_TIMEOUT: "3600000",
      OTEL_BSP_SCHEDULE_DELAY: "10",
      OTEL_EXPORTER_OTLP_METRICS_ENDPOINT: `http://me:hunter2@127.0.0.1:${await freePort()}`,
      OTEL_EXPORTER_OTLP_METRICS_TIMEOUT: "50",
      OTEL_METRIC_EXPORT_INTERVAL: "200",
    });
    await using service = createTestClient(address);
    const { token } = await service.create({ subject: "alice" });
    await called;
    await eventually(() => child.stderr.includes("telemetry was dropped"));

    expect(await validationOutcome(service, token.reveal())).toBe("valid");
    await service.close();
    expect(await child.kill("SIGTERM")).toEqual({ code: 0, signal: null });
    expect(child.stderr).not.toContain("hunter2");
  });
});

describe("OTEL_ variables in upper case", () => {
  it("export traces and metrics, and an unknown value is logged", async () => {
    await using receiver = await startOtlpReceiver("grpc");
    const { address, child } = await start({
      ...receiver.env,
      OTEL_EXPORTER_OTLP_PROTOCOL: "GRPC\r",
      OTEL_TRACES_EXPORTER: "OTLP",
      OTEL_METRICS_EXPORTER: "OTLP",
      OTEL_METRIC_EXPORT_INTERVAL: "200",
      OTEL_EXPORTER_OTLP_COMPRESSION: "zip",
    });
    await using service = createTestClient(address);

    await service.create({ subject: "alice" });

    await eventually(() => receiver.spans().some(({ name }) => name.endsWith("/CreateSession")));
    await eventually(() => receiver.exports.some((sent) => sent.resourceMetrics !== undefined));
    expect(child.stderr).toContain("OTEL_EXPORTER_OTLP_COMPRESSION is");
    await child.kill();
  });
});
