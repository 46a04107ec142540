import { cleanValue, quoteValue } from "../spellings.js";

/*
 * OpenTelemetry's specification makes enum and boolean values case-insensitive, and asks for a
 * warning about an unknown one. Its Node SDK compares most of them as they are written, and ignores
 * a mismatch silently.
 */

/** The protocols of OTLP. The first is the default. */
export const PROTOCOLS = ["http/protobuf", "http/json", "grpc"] as const;

const SAMPLERS = ["always_on", "always_off", "traceidratio"];

/** The variables that take one or more fixed words, and those words. */
const ENUMS: readonly (readonly [name: RegExp, words: readonly string[]])[] = [
  [/^OTEL_(?:SDK_DISABLED|EXPORTER_OTLP_(?:\w+_)?INSECURE)$/, ["true", "false"]],
  [/^OTEL_TRACES_EXPORTER$/, ["otlp", "zipkin", "console", "none"]],
  [/^OTEL_METRICS_EXPORTER$/, ["otlp", "none"]],
  [/^OTEL_LOGS_EXPORTER$/, ["none"]],
  [/^OTEL_EXPORTER_OTLP_(?:\w+_)?PROTOCOL$/, PROTOCOLS],
  [/^OTEL_EXPORTER_OTLP_(?:\w+_)?COMPRESSION$/, ["gzip", "none"]],
  [/^OTEL_EXPORTER_OTLP_METRICS_TEMPORALITY_PREFERENCE$/, ["cumulative", "delta", "lowmemory"]],
  [/^OTEL_TRACES_SAMPLER$/, [...SAMPLERS, ...SAMPLERS.map((name) => `parentbased_${name}`)]],
  [
    /^OTEL_NODE_RESOURCE_DETECTORS$/,
    ["env", "host", "os", "process", "serviceinstance", "all", "none"],
  ],
  [/^OTEL_LOG_LEVEL$/, ["none", "error", "warn", "info", "debug", "verbose", "all"]],
];
const NUMBERS = /^OTEL_(?:BSP_\w+|\w+_(?:TIMEOUT|LIMIT)|TRACES_SAMPLER_ARG)$/;

/** Returns the OTEL_ variables as the SDK understands them. An empty one counts as unset. */
export function normalizeOtelVariables(environment: NodeJS.ProcessEnv): Record<string, string> {
  const variables: Record<string, string> = {};
  for (const [written, raw = ""] of Object.entries(environment)) {
    const [name, value] = [written.trim(), cleanValue(raw)];
    if (!name.startsWith("OTEL_") || value === "") continue;
    const isEnum = wordsOf(name) !== undefined;
    variables[name] = isEnum ? (value.toLowerCase().match(/[^\s,]+/g) ?? []).join() : value;
  }
  return variables;
}

/** Returns a sentence for each OTEL_ variable whose value has no effect. */
export function otelWarnings(environment: NodeJS.ProcessEnv): readonly string[] {
  return Object.entries(normalizeOtelVariables(environment)).flatMap(([name, value]) => {
    const bound = missedBound(name, value);
    return bound === undefined ? [] : [`${name} is ${quoteValue(value)}: it must be ${bound}`];
  });
}

function missedBound(name: string, value: string): string | undefined {
  const words = wordsOf(name);
  if (words !== undefined) {
    const given = /_(?:EXPORTER|DETECTORS)$/.test(name) ? value.split(",") : [value];
    return given.every((word) => words.includes(word)) ? undefined : `one of ${words.join(", ")}`;
  }
  if (!NUMBERS.test(name)) return undefined;
  const number = Number(value);
  if (name.endsWith("_ARG")) return number >= 0 && number <= 1 ? undefined : "a number from 0 to 1";
  return number >= 0 ? undefined : "a number without a unit; times are in milliseconds";
}

function wordsOf(name: string): readonly string[] | undefined {
  return ENUMS.find(([names]) => names.test(name))?.[1];
}
