import { readOtelVariables } from "#server/configuration/environment/otel-variables.ts";
import { describe, expect, it } from "vitest";

describe("an OTEL_ variable", () => {
  it.each([
    ["OTEL_METRICS_EXPORTER", "prometheus", "none", "one of otlp, none. Other names are skipped"],
    ["OTEL_TRACES_EXPORTER", "otlp,jaeger", "otlp", "one of otlp, zipkin, console, none"],
    ["OTEL_SDK_DISABLED", "1", "", "one of true, false. Telemetry is not disabled"],
    ["OTEL_EXPORTER_OTLP_TRACES_INSECURE", "yes", "false", "one of true, false"],
    [
      "OTEL_EXPORTER_OTLP_PROTOCOL",
      "udp",
      "http/protobuf",
      "one of http/protobuf, http/json, grpc",
    ],
    ["OTEL_EXPORTER_OTLP_COMPRESSION", "zstd", "", "one of gzip, none"],
    ["OTEL_TRACES_SAMPLER_ARG", "10%", "", "a number from 0 to 1. Using 1"],
    ["OTEL_METRIC_EXPORT_INTERVAL", "99", "", "a number from 100 to 86400000"],
    ["OTEL_BSP_SCHEDULE_DELAY", "5s", "", "a number from 0 to 2147483647 without a unit"],
    ["OTEL_BSP_EXPORT_TIMEOUT", "0", "", "a number from 1 to 2147483647 without a unit"],
  ])("gets a warning if it is invalid: %s=%s becomes %j", (...[name, value, used, bound]) => {
    expect(readOtelVariables({ [name]: value })).toEqual({
      variables: { [name]: used },
      warnings: [expect.stringContaining(`${name} is "${value}": it must be ${bound}`)],
    });
  });

  it.each(["OTEL_EXPORTER_OTLP_HEADERS", "OTEL_EXPORTER_OTLP_TRACES_CLIENT_KEY"])(
    "is not quoted in its warning if it may be a secret: %s",
    (name) => {
      const { warnings } = readOtelVariables({ [name]: "Bearer hunter2" });

      expect(warnings).toEqual([expect.stringContaining(`${name} is invalid`)]);
      expect(warnings.join()).not.toContain("hunter2");
    },
  );

  it("gets no warning for different letter case, an empty value, no delay or free text", () => {
    const environment = {
      OTEL_TRACES_SAMPLER: "ParentBased_Always_On",
      OTEL_NODE_RESOURCE_DETECTORS: "ENV, host",
      OTEL_METRICS_EXPORTER: " ",
      OTEL_BSP_SCHEDULE_DELAY: "0",
      OTEL_EXPORTER_OTLP_HEADERS: "authorization=hunter2",
    };

    expect(readOtelVariables(environment).warnings).toEqual([]);
  });
});
