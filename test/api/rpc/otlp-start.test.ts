// An authority process with invalid OTEL_ variables.

import { once } from "node:events";
import { createServer, type Server } from "node:http";
import { createServer as createTlsServer } from "node:https";
import type { AddressInfo } from "node:net";

import { describe, expect, it, onTestFinished } from "vitest";

import { deployment } from "../../kit/deployment/vitest.ts";
import type { Child } from "../../kit/process/child.ts";
import { startOtlpReceiver } from "../../kit/telemetry/otlp-receiver.ts";
import { eventually } from "../../kit/time/eventually.ts";
import { TestCa } from "../../kit/tls/certificates.ts";

/** Starts an authority, and creates a session there. */
async function serve(env: Readonly<Record<string, string>>): Promise<Child> {
  const { child, api } = await deployment.startAuthorityProcess({
    env: { COATCHECK_LOG_LEVEL: "info", ...env },
  });
  await api.create({ subject: "ada" });
  api.close();
  return child;
}

describe("an invalid OTEL_ variable", () => {
  it("gets a warning, and its default applies", async () => {
    await using receiver = await startOtlpReceiver();
    const child = await serve({
      ...receiver.env,
      OTEL_EXPORTER_OTLP_PROTOCOL: "http",
      OTEL_METRIC_EXPORT_INTERVAL: "1m",
      OTEL_SPAN_ATTRIBUTE_COUNT_LIMIT: "-1",
    });

    await eventually(() => receiver.spans().length > 0);
    expect(await child.kill("SIGTERM")).toMatchObject({ code: 0 });

    expect(receiver.exports.some(({ resourceMetrics }) => resourceMetrics)).toBe(true);
    expect(receiver.spans()[0]?.attributes).toHaveProperty(["rpc.method"]);
    expect(child.stderr).toMatch(/OTEL_EXPORTER_OTLP_PROTOCOL is .*Using http\/protobuf/);
    expect(child.stderr).toMatch(/OTEL_METRIC_EXPORT_INTERVAL is .*Using 60000/);
  });

  it.each([
    ["OTEL_EXPORTER_OTLP_HEADERS", "authorization=Bearer hunter2%0A"],
    ["OTEL_EXPORTER_OTLP_HEADERS", "Authorization: Basic hunter2=x"],
    ["OTEL_EXPORTER_OTLP_ENDPOINT", "http://ada:hunter2@127.0.0.1:99999"],
  ])("stops only the export, and its secret is not logged: %s=%s (S-44)", async (name, value) => {
    await using receiver = await startOtlpReceiver("grpc");

    const child = await serve({ ...receiver.env, [name]: value });

    expect(await child.kill("SIGTERM")).toMatchObject({ code: 0 });
    expect(receiver.exports).toEqual([]);
    expect(child.stderr).toMatch(new RegExp(`no telemetry is exported.*${name}`));
    expect(child.stderr).not.toContain("hunter2");
  });
});

/** Listens on a free port, and records the paths of the requests. */
async function record(server: Server): Promise<{ address: string; paths: Set<unknown> }> {
  const paths = new Set();
  server.on("request", (request, response) => {
    paths.add(request.url);
    request.resume().on("end", () => response.end());
  });
  await once(server.listen(0, "127.0.0.1"), "listening");
  onTestFinished(() => {
    server.close().closeAllConnections();
  });
  return { address: `127.0.0.1:${(server.address() as AddressInfo).port}`, paths };
}

it("exports over HTTPS with the variables' CA and client certificate", async () => {
  const ca = new TestCa();
  onTestFinished(() => {
    ca.remove();
  });
  const { cert, key, certPath, keyPath } = ca.issue({ names: "IP:127.0.0.1" });
  const collector = await record(createTlsServer({ cert, key, ca: ca.cert, requestCert: true }));

  const child = await serve({
    OTEL_EXPORTER_OTLP_ENDPOINT: `https://${collector.address}`,
    OTEL_EXPORTER_OTLP_CERTIFICATE: ca.path,
    OTEL_EXPORTER_OTLP_CLIENT_CERTIFICATE: certPath,
    OTEL_EXPORTER_OTLP_CLIENT_KEY: keyPath,
  });
  await child.kill("SIGTERM");

  expect(collector.paths).toEqual(new Set(["/v1/traces", "/v1/metrics"]));
});

it("sends traces to every exporter that is listed", async () => {
  const collector = await record(createServer());

  const child = await serve({
    OTEL_TRACES_EXPORTER: "otlp,zipkin,console",
    OTEL_EXPORTER_OTLP_TRACES_ENDPOINT: `http://${collector.address}/otlp`,
    OTEL_EXPORTER_ZIPKIN_ENDPOINT: `http://${collector.address}/zipkin`,
  });
  await child.kill("SIGTERM");

  expect(collector.paths).toEqual(new Set(["/otlp", "/zipkin"]));
  expect(child.stdout).toContain("SessionService/CreateSession");
});
