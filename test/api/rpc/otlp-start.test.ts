// An authority process with invalid OTEL_ variables.

import { describe, expect, it } from "vitest";

import { deployment } from "../../kit/deployment/vitest.js";
import type { Child } from "../../kit/process/child.js";
import { startOtlpReceiver } from "../../kit/telemetry/otlp-receiver.js";
import { eventually } from "../../kit/time/eventually.js";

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
