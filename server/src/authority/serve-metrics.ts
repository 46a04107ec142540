import { startMetricsServer } from "../telemetry/metrics-server.ts";
import { createMetrics } from "../telemetry/metrics.ts";
import type { OtlpExport } from "../telemetry/otlp-export.ts";
import { isMetricsTls } from "../transport/exposure.ts";
import type { Listener } from "../transport/http-listener.ts";
import type { AuthorityOptions } from "./authority.ts";
import type { AuthorityContext } from "./context.ts";
import { createMetricsSource } from "./read-metrics.ts";

/**
 * Starts the Prometheus endpoint if `metricsListen` is set. Rejects if that would expose the
 * metrics to unauthenticated peers on the network.
 */
export async function serveMetrics(
  context: AuthorityContext,
  options: AuthorityOptions,
): Promise<Listener | undefined> {
  const { metricsListen: listen, tls, dangerousPlaintext = false } = options;
  if (listen === undefined) {
    return undefined;
  }
  const hasClientCertificates = tls?.clientCaPath !== undefined;
  const isTls = isMetricsTls({ listen, hasClientCertificates, dangerousPlaintext });
  return await startMetricsServer({
    metrics: createMetrics(createMetricsSource(context)),
    listen,
    setting: "COATCHECK_METRICS_LISTEN",
    log: context.log,
    certificates: isTls ? context.certificates : undefined,
  });
}

/**
 * Starts the OTLP export if it is configured, and loads the OpenTelemetry SDK only in that case.
 * If an exporter rejects its environment variables, it logs a warning and exports nothing.
 */
export async function exportTelemetry(
  context: AuthorityContext,
  { otlp }: AuthorityOptions,
): Promise<OtlpExport | undefined> {
  if (otlp === undefined) return undefined;
  const { startOtlpExport } = await import("../telemetry/otlp-export.ts");
  const source = createMetricsSource(context);
  try {
    return startOtlpExport(otlp, source, context.log);
  } catch {
    // The exporter's error quotes the header or the endpoint, which may contain a secret (S-44).
    context.log.warn(
      {},
      "no telemetry is exported, because an exporter rejected its settings: OTEL_EXPORTER_OTLP_ENDPOINT must be a URL, and OTEL_EXPORTER_OTLP_HEADERS must be name=value pairs in printable ASCII. The same applies to their TRACES and METRICS variants",
    );
    return undefined;
  }
}
