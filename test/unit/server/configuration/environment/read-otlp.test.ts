import { readEnvironment } from "#server/configuration/environment/read-environment.ts";
import { readOtlp } from "#server/configuration/environment/read-otlp.ts";
import { describe, expect, it } from "vitest";

const ENDPOINT = { OTEL_EXPORTER_OTLP_ENDPOINT: "http://collector:4318" };

describe("the export to an OpenTelemetry collector", () => {
  it.each([
    {},
    { OTEL_SERVICE_NAME: "sessions", OTEL_EXPORTER_OTLP_ENDPOINT: " " },
    { ...ENDPOINT, OTEL_SDK_DISABLED: "TRUE" },
    { ...ENDPOINT, OTEL_TRACES_EXPORTER: "none", OTEL_METRICS_EXPORTER: "prometheus" },
  ])("is off with %j", (environment) => {
    expect(readEnvironment(environment).otlp).toBeUndefined();
  });

  it.each([
    [ENDPOINT, true, true],
    [{ ...ENDPOINT, OTEL_METRICS_EXPORTER: "none" }, true, false],
    [{ OTEL_EXPORTER_OTLP_METRICS_ENDPOINT: "http://collector" }, false, true],
    [{ OTEL_TRACES_EXPORTER: "console" }, true, false],
    [{ OTEL_METRICS_EXPORTER: "OTLP" }, false, true],
    [
      { OTEL_METRICS_EXPORTER: "Console, Otlp\r", OTEL_EXPORTER_OTLP_PROTOCOL: "GRPC" },
      false,
      true,
    ],
    [{ ...ENDPOINT, OTEL_TRACES_EXPORTER: "NONE" }, false, true],
    [{ ...ENDPOINT, OTEL_EXPORTER_OTLP_TRACES_ENDPOINT: "jaeger:4318" }, false, true],
    [{ OTEL_EXPORTER_OTLP_ENDPOINT: "127.0.0.1:4318" }, true, true],
  ])(
    "with the variables %j exports traces: %s, and metrics: %s",
    (environment, hasTraces, hasMetrics) => {
      const { otlp } = readEnvironment(environment);

      expect([otlp?.hasTraces, otlp?.metrics !== undefined]).toEqual([hasTraces, hasMetrics]);
    },
  );

  it("is off instead of going to localhost if the default protocol cannot use the endpoint", () => {
    const environment = { OTEL_EXPORTER_OTLP_ENDPOINT: "192.0.2.1:4317" };

    const misspelt = readOtlp({ ...environment, OTEL_EXPORTER_OTLP_PROTOCOL: "grcp" });

    expect(misspelt.settings).toBeUndefined();
    expect(misspelt.warnings.join()).toMatch(/Using http.protobuf.*No traces.*No metrics/);
    expect(readOtlp({ ...environment, OTEL_EXPORTER_OTLP_PROTOCOL: "grpc" })).toMatchObject({
      settings: { hasTraces: true },
      warnings: [],
    });
  });
});
