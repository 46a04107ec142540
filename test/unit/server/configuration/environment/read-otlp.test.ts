import { readEnvironment } from "#server/configuration/environment/read-environment.js";
import { describe, expect, it } from "vitest";

const ENDPOINT = { OTEL_EXPORTER_OTLP_ENDPOINT: "http://collector:4318" };

describe("the export to an OpenTelemetry collector", () => {
  it.each([
    {},
    { OTEL_SERVICE_NAME: "sessions", OTEL_EXPORTER_OTLP_ENDPOINT: " " },
    { ...ENDPOINT, OTEL_SDK_DISABLED: "TRUE" },
    { ...ENDPOINT, OTEL_TRACES_EXPORTER: "none", OTEL_METRICS_EXPORTER: "prometheus" },
  ])("is off with %j", (given) => {
    expect(readEnvironment(given).otlp).toBeUndefined();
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
  ])(
    "with the variables %j exports traces: %s, and metrics: %s",
    (given, hasTraces, hasMetrics) => {
      const { otlp } = readEnvironment(given);

      expect([otlp?.hasTraces, otlp?.metrics !== undefined]).toEqual([hasTraces, hasMetrics]);
    },
  );

  it.each([
    ["OTEL_EXPORTER_OTLP_PROTOCOL", "udp", "one of http/protobuf, http/json, grpc"],
    ["OTEL_METRIC_EXPORT_INTERVAL", "99", "a number of milliseconds from 100 to 86400000"],
    ["OTEL_METRIC_EXPORT_INTERVAL", "1m", "a number of milliseconds from 100 to 86400000"],
  ])("refuses %s=%s", (name, value, bound) => {
    expect(() => readEnvironment({ ...ENDPOINT, [name]: value })).toThrow(
      `Cannot set ${name} to "${value}": it must be ${bound}`,
    );
  });
});
