import { otelWarnings } from "#server/configuration/environment/otel-variables.js";
import { describe, expect, it } from "vitest";

describe("an OTEL_ variable", () => {
  it.each([
    ["OTEL_METRICS_EXPORTER", "prometheus", "one of otlp, none"],
    ["OTEL_TRACES_EXPORTER", "otlp,jaeger", "one of otlp, zipkin, console, none"],
    ["OTEL_SDK_DISABLED", "1", "one of true, false"],
    ["OTEL_EXPORTER_OTLP_TRACES_INSECURE", "yes", "one of true, false"],
    ["OTEL_EXPORTER_OTLP_COMPRESSION", "zstd", "one of gzip, none"],
    ["OTEL_TRACES_SAMPLER_ARG", "10%", "a number from 0 to 1"],
    ["OTEL_BSP_SCHEDULE_DELAY", "5s", "a number without a unit; times are in milliseconds"],
  ])("gets a warning if it has no effect: %s=%s", (name, value, bound) => {
    expect(otelWarnings({ [name]: value })).toEqual([`${name} is "${value}": it must be ${bound}`]);
  });

  it("gets no warning for different letter case, an empty value or free text", () => {
    const given = {
      OTEL_TRACES_SAMPLER: "ParentBased_Always_On",
      OTEL_NODE_RESOURCE_DETECTORS: "ENV, host",
      OTEL_METRICS_EXPORTER: " ",
      OTEL_EXPORTER_OTLP_HEADERS: "authorization=hunter2",
    };

    expect(otelWarnings(given)).toEqual([]);
  });
});
