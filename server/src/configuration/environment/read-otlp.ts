import type { OtlpSettings } from "../../telemetry/otlp-export.ts";
import { INTERVAL_MS, PROTOCOLS, readOtelVariables } from "./otel-variables.ts";

/*
 * Reads the standard OpenTelemetry variables to decide what is exported. The standard's default is
 * to send everything to localhost. The authority instead exports traces or metrics only if a
 * variable names their endpoint or exporter, so that it opens no unexpected connection.
 */

type Signal = "TRACES" | "METRICS";
type Variables = Readonly<Record<string, string>>;

/** These endpoints work without a scheme, because they equal the SDK's fallback on localhost. */
const DEFAULT_ENDPOINT = /^(?:127\.0\.0\.1|0\.0\.0\.0|\[::1\]):4318(?:\/|$)/;

interface Otlp {
  /** Undefined if nothing is exported. */
  readonly settings: OtlpSettings | undefined;
  /** A message for each invalid variable, which says what happens instead. */
  readonly warnings: readonly string[];
}

/** Reads the settings of the OTLP export. No value is an error, as OpenTelemetry specifies. */
export function readOtlp(environment: NodeJS.ProcessEnv): Otlp {
  const { variables: otelVariables, warnings: invalid } = readOtelVariables(environment);
  if (otelVariables["OTEL_SDK_DISABLED"] === "true")
    return { settings: undefined, warnings: invalid };
  const [traces, metrics] = [
    readSignal("TRACES", otelVariables),
    readSignal("METRICS", otelVariables),
  ];
  const warnings = [...invalid, ...traces.warnings, ...metrics.warnings];
  const [hasTraces, hasMetrics] = [traces.exporters.length > 0, metrics.exporters.length > 0];
  if (!hasTraces && !hasMetrics) return { settings: undefined, warnings };
  const interval = otelVariables["OTEL_METRIC_EXPORT_INTERVAL"] ?? "";
  const intervalMs = interval === "" ? INTERVAL_MS.default : Number(interval);
  const variables = {
    ...otelVariables,
    ...(hasTraces && { OTEL_TRACES_EXPORTER: traces.exporters.join() }),
  };
  const settings = {
    hasTraces,
    metrics: hasMetrics ? { protocol: metrics.protocol, intervalMs } : undefined,
    hasOwnDetectors: "OTEL_NODE_RESOURCE_DETECTORS" in otelVariables,
    respelled: Object.fromEntries(
      Object.entries(variables).filter(([name, value]) => value !== environment[name]),
    ),
  };
  return { settings, warnings };
}

/** How traces or metrics are exported. */
interface SignalExport {
  readonly exporters: readonly string[];
  readonly protocol: (typeof PROTOCOLS)[number];
  readonly warnings: readonly string[];
}

function readSignal(signal: Signal, otelVariables: Variables): SignalExport {
  function nameOf(setting: string): string {
    const signalVariable = `OTEL_EXPORTER_OTLP_${signal}_${setting}`;
    return signalVariable in otelVariables ? signalVariable : `OTEL_EXPORTER_OTLP_${setting}`;
  }
  const protocol =
    PROTOCOLS.find((each) => each === otelVariables[nameOf("PROTOCOL")]) ?? PROTOCOLS[0];
  const endpoint = otelVariables[nameOf("ENDPOINT")];
  const exporterNames = otelVariables[`OTEL_${signal}_EXPORTER`]?.split(",") ?? [
    endpoint === undefined ? "none" : "otlp",
  ];
  const exporters = exporterNames.includes("none") ? [] : exporterNames;
  if (
    !exporters.includes("otlp") ||
    protocol === "grpc" ||
    endpoint === undefined ||
    isHttpEndpoint(endpoint)
  ) {
    return { exporters, protocol, warnings: [] };
  }
  // An HTTP exporter that cannot parse its endpoint sends the data and the headers to localhost.
  const warning =
    `${nameOf("ENDPOINT")} is invalid: with ${protocol}, it must be an http:// or https:// URL. ` +
    `No ${signal.toLowerCase()} are exported over OTLP`;
  return { exporters: exporters.filter((name) => name !== "otlp"), protocol, warnings: [warning] };
}

function isHttpEndpoint(endpoint: string): boolean {
  return /^https?:$/.test(URL.parse(endpoint)?.protocol ?? "") || DEFAULT_ENDPOINT.test(endpoint);
}
