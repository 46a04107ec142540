import { type MetricsServer, startMetricsServer } from "../telemetry/metrics-server.js";
import { createMetrics } from "../telemetry/metrics.js";
import type { OtlpExport } from "../telemetry/otlp-export.js";
import { isMetricsTls } from "../transport/exposure.js";
import { followCertificates } from "../transport/follow-certificates.js";
import type { AuthorityOptions } from "./authority.js";
import type { AuthorityParts } from "./parts.js";
import { createMetricsSource } from "./read-metrics.js";

/**
 * Serves the metrics of an authority where it was asked to. Rejects where that
 * would show them to unauthenticated peers.
 */
export async function serveMetrics(
  parts: AuthorityParts,
  options: AuthorityOptions,
): Promise<MetricsServer | undefined> {
  const { metricsListen: listen, tls, dangerousPlaintext = false } = options;
  if (listen === undefined) {
    return undefined;
  }
  const hasClientCertificates = tls?.clientCaPath !== undefined;
  const { certificates } = parts;
  const isTls = isMetricsTls({ listen, hasClientCertificates, dangerousPlaintext });
  return await startMetricsServer({
    metrics: createMetrics(createMetricsSource(parts)),
    listen,
    log: parts.log,
    followCertificates:
      certificates !== undefined && isTls
        ? (apply) => followCertificates(certificates, apply)
        : undefined,
  });
}

/**
 * Sends traces and metrics to a collector where it was asked to, and loads the SDK only then.
 * Rejects with a `RangeError` where an exporter refuses its variables.
 */
export async function exportTelemetry(
  parts: AuthorityParts,
  { otlp }: AuthorityOptions,
): Promise<OtlpExport | undefined> {
  if (otlp === undefined) return undefined;
  const { startOtlpExport } = await import("../telemetry/otlp-export.js");
  const source = createMetricsSource(parts);
  try {
    return startOtlpExport(otlp, source, parts.log);
  } catch {
    // The exporter's own error quotes the header or the endpoint, with its secret (S-44).
    throw new RangeError(
      "Cannot export telemetry: OTEL_EXPORTER_OTLP_ENDPOINT must be a URL, and " +
        "OTEL_EXPORTER_OTLP_HEADERS must be name=value pairs in printable ASCII. " +
        "The same applies to their TRACES and METRICS variants",
    );
  }
}
