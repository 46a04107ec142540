import { accessSync, constants } from "node:fs";

import { cleanValue, quoteValue } from "../values.ts";

/*
 * OpenTelemetry's specification makes enum and boolean values case-insensitive, and asks for a
 * warning instead of a failure if a value is invalid. Its Node SDK compares most values as they are
 * written, and falls back silently. Each warning here therefore says what happens instead.
 */

/** The protocols of OTLP. The first is the default. */
export const PROTOCOLS = ["http/protobuf", "http/json", "grpc"] as const;

/** The interval between metric exports, in ms. Each export queries the size of every partition. */
export const INTERVAL_MS = { default: 60_000, min: 100, max: 86_400_000 };

const SAMPLERS = ["always_on", "always_off", "traceidratio"];
const DETECTORS = ["env", "host", "os", "process", "serviceinstance", "all", "none"];
const DEFAULT = "Using the default";
const NO_UNIT = " without a unit; times are in milliseconds";
const SKIPPED = "Other names are skipped";

/** The valid values of some variables. */
interface Rule {
  readonly names: RegExp;
  /** Describes the valid values. */
  readonly allowedValues: string;
  /** Says what happens if the value is invalid. */
  readonly effect: string;
  readonly accepts: (value: string) => boolean;
  /** Returns the value to use instead of an invalid one. An empty string means unset. */
  readonly replace?: (value: string) => string;
  /** An enum is case-insensitive. Free text may contain a secret, so it is never quoted (S-44). */
  readonly kind: "enum" | "number" | "text";
}

interface Range {
  readonly min: number;
  readonly max: number;
  readonly unit?: string;
}

function oneOf(names: RegExp, words: readonly string[], effect: string): Rule {
  return {
    ...{ names, effect, kind: "enum", allowedValues: `one of ${words.join(", ")}` },
    accepts: (value) => words.includes(value),
    replace: () => "",
  };
}

/** A list without a known word means "none", because its default would export more. */
function listOf(names: RegExp, words: readonly string[], effect: string): Rule {
  return {
    ...oneOf(names, words, effect),
    accepts: (value) => value.split(",").every((word) => words.includes(word)),
    replace: (value) => {
      const known = value.split(",").filter((word) => words.includes(word));
      return known.length === 0 ? "none" : known.join();
    },
  };
}

function number(names: RegExp, { min, max, unit = "" }: Range, effect: string): Rule {
  return {
    ...{ names, effect, kind: "number", allowedValues: `a number from ${min} to ${max}${unit}` },
    accepts: (value) => Number(value) >= min && Number(value) <= max,
    replace: () => "",
  };
}

const RULES: readonly Rule[] = [
  oneOf(/^OTEL_SDK_DISABLED$/, ["true", "false"], "Telemetry is not disabled"),
  {
    ...oneOf(/^OTEL_EXPORTER_OTLP_(?:\w+_)?INSECURE$/, ["true", "false"], "Using false"),
    replace: () => "false",
  },
  listOf(
    /^OTEL_TRACES_EXPORTER$/,
    ["otlp", "zipkin", "console", "none"],
    `${SKIPPED}, and export no traces`,
  ),
  listOf(/^OTEL_METRICS_EXPORTER$/, ["otlp", "none"], `${SKIPPED}, and export no metrics`),
  listOf(/^OTEL_LOGS_EXPORTER$/, ["none"], "Logs are not exported"),
  listOf(/^OTEL_NODE_RESOURCE_DETECTORS$/, DETECTORS, SKIPPED),
  {
    ...oneOf(/^OTEL_EXPORTER_OTLP_(?:\w+_)?PROTOCOL$/, PROTOCOLS, `Using ${PROTOCOLS[0]}`),
    replace: () => PROTOCOLS[0],
  },
  oneOf(/^OTEL_EXPORTER_OTLP_(?:\w+_)?COMPRESSION$/, ["gzip", "none"], DEFAULT),
  oneOf(
    /^OTEL_EXPORTER_OTLP_METRICS_TEMPORALITY_PREFERENCE$/,
    ["cumulative", "delta", "lowmemory"],
    "Using cumulative",
  ),
  oneOf(
    /^OTEL_TRACES_SAMPLER$/,
    [...SAMPLERS, ...SAMPLERS.map((name) => `parentbased_${name}`)],
    "Using parentbased_always_on, which samples every new trace",
  ),
  oneOf(/^OTEL_LOG_LEVEL$/, ["none", "error", "warn", "info", "debug", "verbose", "all"], DEFAULT),
  number(/^OTEL_TRACES_SAMPLER_ARG$/, { min: 0, max: 1 }, "Using 1, which samples every trace"),
  number(
    /^OTEL_METRIC_EXPORT_INTERVAL$/,
    { ...INTERVAL_MS, unit: NO_UNIT },
    `Using ${INTERVAL_MS.default}`,
  ),
  number(/^OTEL_\w+_LIMIT$/, { min: 0, max: Infinity }, DEFAULT),
  number(/^OTEL_BSP_SCHEDULE_DELAY$/, { min: 0, max: 2 ** 31 - 1, unit: NO_UNIT }, DEFAULT),
  number(/^OTEL_(?:BSP_\w+|\w+_TIMEOUT)$/, { min: 1, max: 2 ** 31 - 1, unit: NO_UNIT }, DEFAULT),
  {
    names: /^OTEL_EXPORTER_OTLP_(?:\w+_)?HEADERS$/,
    kind: "text",
    allowedValues: "name=value pairs, separated by commas",
    effect: "Other entries are not sent",
    accepts: (value) => value.split(",").every((pair) => pair.trim() === "" || pair.includes("=")),
  },
  {
    names: /^OTEL_EXPORTER_OTLP_(?:\w+_)?(?:CERTIFICATE|CLIENT_KEY)$/,
    kind: "text",
    allowedValues: "the path of a readable file",
    effect:
      "The exporter connects without it, so it trusts the default CAs or has no client certificate",
    accepts: isReadable,
  },
];

/** The OTEL_ variables as the SDK must see them, and a warning for each invalid one. */
interface OtelVariables {
  /** An empty string replaces an invalid value that counts as unset. */
  readonly variables: Readonly<Record<string, string>>;
  readonly warnings: readonly string[];
}

/** Reads the OTEL_ variables. An empty one counts as unset. */
export function readOtelVariables(environment: NodeJS.ProcessEnv): OtelVariables {
  const variables: Record<string, string> = {};
  const warnings: string[] = [];
  for (const [rawName, raw = ""] of Object.entries(environment)) {
    const [name, text] = [rawName.trim(), cleanValue(raw)];
    if (!name.startsWith("OTEL_") || text === "") continue;
    const rule = RULES.find(({ names }) => names.test(name));
    const value =
      rule?.kind === "enum" ? (text.toLowerCase().match(/[^\s,]+/g) ?? []).join() : text;
    variables[name] = value;
    if (rule === undefined || rule.accepts(value)) continue;
    variables[name] = rule.replace?.(value) ?? value;
    const displayValue = rule.kind === "text" ? "invalid" : quoteValue(value);
    warnings.push(`${name} is ${displayValue}: it must be ${rule.allowedValues}. ${rule.effect}`);
  }
  return { variables, warnings };
}

function isReadable(path: string): boolean {
  try {
    accessSync(path, constants.R_OK);
    return true;
  } catch {
    return false;
  }
}
