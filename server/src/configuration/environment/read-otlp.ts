import type { OtlpSettings } from "../../telemetry/otlp-export.js";
import { normalizeOtelVariables, PROTOCOLS } from "./otel-variables.js";

/*
 * Reads the standard OpenTelemetry variables to decide what is exported. The standard's default is
 * to send everything to localhost. The authority instead exports traces or metrics only if a
 * variable names their endpoint or exporter, so that it opens no unexpected connection.
 */

/** The interval between metric exports, in ms. Each export queries the size of every partition. */
const INTERVAL_MS = { default: 60_000, min: 100, max: 86_400_000 };

/** Reads a variable. An empty value counts as unset, as OpenTelemetry specifies. */
type Read = (name: string) => string | undefined;

/** Throws the error for an invalid variable. `bound` describes the allowed values. */
type Refuse = (name: string, bound: string) => never;

/** Returns the settings of the OTLP export, or undefined if nothing is exported. */
export function readOtlp(environment: NodeJS.ProcessEnv, refuse: Refuse): OtlpSettings | undefined {
  const variables = normalizeOtelVariables(environment);
  function read(name: string): string | undefined {
    return variables[name];
  }
  if (read("OTEL_SDK_DISABLED") === "true") return undefined;
  const hasTraces = exportersOf("TRACES", read).length > 0;
  const hasMetrics = exportersOf("METRICS", read).includes("otlp");
  if (!hasTraces && !hasMetrics) return undefined;
  return {
    hasTraces,
    metrics: hasMetrics ? readMetrics(read, refuse) : undefined,
    hasOwnDetectors: read("OTEL_NODE_RESOURCE_DETECTORS") !== undefined,
    respelled: Object.fromEntries(
      Object.entries(variables).filter(([name, value]) => value !== environment[name]),
    ),
  };
}

function exportersOf(signal: "TRACES" | "METRICS", read: Read): readonly string[] {
  const named = read(`OTEL_${signal}_EXPORTER`)?.split(",");
  if (named !== undefined) return named.includes("none") ? [] : named;
  const endpoint =
    read(`OTEL_EXPORTER_OTLP_${signal}_ENDPOINT`) ?? read("OTEL_EXPORTER_OTLP_ENDPOINT");
  return endpoint === undefined ? [] : ["otlp"];
}

function readMetrics(read: Read, refuse: Refuse): OtlpSettings["metrics"] {
  const own = "OTEL_EXPORTER_OTLP_METRICS_PROTOCOL";
  const name = read(own) === undefined ? "OTEL_EXPORTER_OTLP_PROTOCOL" : own;
  const protocol = PROTOCOLS.find((each) => each === (read(name) ?? PROTOCOLS[0]));
  if (protocol === undefined) refuse(name, `one of ${PROTOCOLS.join(", ")}`);
  const { min, max } = INTERVAL_MS;
  const intervalMs = Number(read("OTEL_METRIC_EXPORT_INTERVAL") ?? INTERVAL_MS.default);
  if (!(intervalMs >= min && intervalMs <= max)) {
    refuse("OTEL_METRIC_EXPORT_INTERVAL", `a number of milliseconds from ${min} to ${max}`);
  }
  return { protocol, intervalMs };
}
