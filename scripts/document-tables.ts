import { PERSISTENT_CAUSES } from "#client/sync/failure-tracker.ts";
import { INSTRUMENTS as SDK_INSTRUMENTS } from "#client/telemetry/instruments.ts";
import { formatDuration } from "#server/base/duration.ts";
import { RPC_METHODS, SHEDDING_CLASS_OF } from "#server/calls/method-table.ts";
import { COMMAND_DEADLINE_MS, HEALTH_DEADLINE_MS } from "#server/cli/common/deadlines.ts";
import { PROBE_DEADLINE_MS } from "#server/cli/probe/issuer.ts";
import { PROBE_INSTRUMENTS } from "#server/cli/probe/probe-metrics.ts";
import { createProgram } from "#server/cli/program.ts";
import { VARIABLES, type VariableDefinition } from "#server/configuration/environment/variables.ts";
import { fileKeyOf, formatLimit, LIMIT_NAMES, LIMITS } from "#server/configuration/limits.ts";
import { policySchema } from "#server/configuration/policy-schema.ts";
import { callerSchema, tenantSchema } from "#server/configuration/schema.ts";
import {
  CALLER_LIMIT_FACTORS,
  SHEDDING_CLASSES,
  SHEDDING_THRESHOLDS,
} from "#server/overload/shedding/shedding-order.ts";
import { DENIED_NAMES } from "#server/session/denied-names.ts";
import { DEFAULT_POLICY, type SessionPolicy } from "#server/session/policy.ts";
import { SHIPPED_POLICIES } from "#server/session/shipped-policies.ts";
import { RECONNECT_DELAY_MAX_MS } from "#server/store/redis/connection/create-client.ts";
import { CONNECT_TIMEOUT_MS } from "#server/store/redis/connection/socket.ts";
import { INSPECTION_TIMEOUT_MS } from "#server/store/redis/connection/with-client.ts";
import { COMMAND_TIMEOUT_MS } from "#server/store/redis/redis-store.ts";
import { type Instrument, INSTRUMENTS, prometheusName } from "#server/telemetry/instruments.ts";
import {
  CONNECTION_FAILURES,
  type ConnectionFailure,
} from "@coatcheck/proto/internal/connection-failure";
import { WHOLE_ADDRESS } from "@coatcheck/proto/internal/ip-address";
import { z } from "zod";

import { FIXED_LIMITS } from "./fixed-limits.ts";
import { grpcReference } from "./grpc-reference.ts";
import { code, prose, table } from "./markdown.ts";

/** The unit of a call's weight, by request field, if that unit is not an item of a batch. */
const WEIGHED: Readonly<Record<string, string>> = {
  pageSize: "entry of the requested page size",
  days: "day",
};

type Command = typeof PROGRAM;

const PROGRAM = await createProgram();

/** The generated tables of the docs, by the name in their `<!-- generated: name -->` marker. */
export const TABLES: ReadonlyMap<string, () => string> = new Map([
  ["access", accessTable],
  ["variables", variablesTable],
  ["policies", policiesTable],
  ["shipped", shippedPoliciesTable],
  ["denied", () => DENIED_NAMES.map(code).join(", ")],
  ["tenants", () => keysTable(tenantSchema)],
  ["callers", () => keysTable(callerSchema)],
  ["limits", limitsTable],
  ["fixed", fixedLimitsTable],
  ["shedding", sheddingTable],
  ["weights", weightsTable],
  ["metrics", () => metricsTable(INSTRUMENTS)],
  ["sdk", sdkMetricsTable],
  ["probe", () => metricsTable(Object.values(PROBE_INSTRUMENTS))],
  ["commands", commandSections],
  ["grpc", grpcReference],
  ["options", optionsTable],
  ["connections", connectionsTable],
  ["outbound", outboundTable],
]);

function accessTable(): string {
  return table(
    ["Method", "Roles, any of", "Tenants"],
    Object.entries(RPC_METHODS).map(([method, { roles, tenants }]) => [
      code(method.charAt(0).toUpperCase() + method.slice(1)),
      roles.join(", "),
      code(tenants),
    ]),
  );
}

function variablesTable(): string {
  const variables: Readonly<Record<string, VariableDefinition>> = VARIABLES;
  return table(
    ["Variable", "Default", "Allowed values", "Meaning"],
    Object.entries(variables).map(([name, variable]) => [
      code(name),
      variable.default === undefined ? "none" : code(variable.default),
      variable.bound,
      variable.meaning,
    ]),
  );
}

/** The JSON Schema of a configuration key, with the `bound` metadata from fields.ts. */
interface KeySchema {
  readonly bound?: string;
  readonly description?: string;
  readonly default?: unknown;
  readonly enum?: readonly string[];
  readonly items?: KeySchema;
  readonly minItems?: number;
  readonly maxItems?: number;
  readonly properties?: Readonly<Record<string, KeySchema>>;
}

function policiesTable(): string {
  const defaults = settingsOf(DEFAULT_POLICY);
  return table(
    ["Key", "Default", "Allowed values", "Meaning"],
    keysOf(policySchema).map(([key, schema]) => [
      code(key),
      defaults.get(key) ?? "",
      boundOf(schema),
      schema.description ?? "",
    ]),
  );
}

function shippedPoliciesTable(): string {
  const settings = [...SHIPPED_POLICIES.values()].map(settingsOf);
  return table(
    ["Key", ...[...SHIPPED_POLICIES.keys()].map(code)],
    keysOf(policySchema)
      .map(([key]) => [code(key), ...settings.map((its) => its.get(key) ?? "")])
      .filter(([, ...values]) => new Set(values).size > 1),
  );
}

/** Returns a policy's settings, with keys and values formatted as in the configuration file. */
function settingsOf({ binding, ...others }: SessionPolicy): ReadonlyMap<string, string> {
  const whole = { ipPrefixV4: WHOLE_ADDRESS.v4, ipPrefixV6: WHOLE_ADDRESS.v6 };
  const settings: Readonly<Record<string, unknown>> = {
    ...others,
    ...Object.fromEntries(
      Object.entries({ ...whole, ...binding }).map(([field, value]) => [`binding.${field}`, value]),
    ),
  };
  return new Map(
    keysOf(policySchema).map(([key]) => {
      const setting = key.replaceAll(/_([a-z])/g, (_match, letter: string) => letter.toUpperCase());
      const durationMs = settings[`${setting}Ms`];
      const value = typeof durationMs === "number" ? formatDuration(durationMs) : settings[setting];
      if (typeof value !== "string" && typeof value !== "number" && typeof value !== "boolean") {
        throw new Error(`The policy key ${key} has no default value`);
      }
      return [key, value === "" ? "none" : code(String(value))];
    }),
  );
}

function keysTable(schema: z.ZodType): string {
  return table(
    ["Key", "Allowed values", "Meaning"],
    keysOf(schema).map(([key, field]) => [code(key), boundOf(field), field.description ?? ""]),
  );
}

/** Returns the keys of a section. Nested keys are flattened, as in `binding.device_id`. */
function keysOf(schema: z.ZodType): [string, KeySchema][] {
  const { properties = {} } = z.toJSONSchema(schema, { io: "input" }) as KeySchema;
  return Object.entries(properties).flatMap(([key, field]): [string, KeySchema][] =>
    field.properties === undefined
      ? [[key, field]]
      : Object.entries(field.properties).map(([inner, its]) => [`${key}.${inner}`, its]),
  );
}

function boundOf({ bound, items, minItems = 0, maxItems, ...schema }: KeySchema): string {
  if (bound !== undefined) return bound;
  if (items !== undefined)
    return `a list of ${minItems} to ${maxItems ?? "any number of"} entries, each ${boundOf(items)}`;
  return `one of ${(schema.enum ?? []).join(", ")}`;
}

function limitsTable(): string {
  return table(
    ["Limit", "Default", "Range", "What is counted", "When it is exceeded"],
    LIMIT_NAMES.map((name) => {
      const { unit, meaning, ...limit } = LIMITS[name];
      const [standard = "", min = "", max = ""] = [limit.default, limit.min, limit.max].map(
        (value) => formatLimit(name, value),
      );
      return [
        code(fileKeyOf(name)),
        limit.perCaller === true ? `${standard} with callers, otherwise 0` : standard,
        `${min} to ${max}${limit.zeroIsOff === true ? "; 0 disables it" : ""}`,
        unit,
        meaning,
      ];
    }),
  );
}

function fixedLimitsTable(): string {
  return table(
    ["Limit", "Maximum"],
    Object.values(FIXED_LIMITS)
      .flat()
      .map(([description, value, unit = ""]) => [
        description,
        unit === "ms" ? formatDuration(value) : `${value} ${unit}`,
      ]),
  );
}

function sheddingTable(): string {
  return table(
    ["Refused from a load of", "Served again below", "Limit per caller", "Methods"],
    SHEDDING_CLASSES.map((name, index) => {
      const { from, until } = SHEDDING_THRESHOLDS[index] ?? { from: NaN, until: NaN };
      const methods = Object.entries(SHEDDING_CLASS_OF)
        .filter(([, its]) => its === name)
        .map(([path]) => code(path.replace(/^.*\//, "")));
      const share = CALLER_LIMIT_FACTORS[name];
      return [
        percent(from),
        percent(until),
        share === 1 ? "`calls_per_caller_max`" : `${share} × \`calls_per_caller_max\``,
        methods.join(", "),
      ];
    }),
  );
}

function weightsTable(): string {
  return table(
    ["Method", "Weight"],
    Object.entries(RPC_METHODS)
      .map(([method, { weight = 1 }]) => [method, weight] as const)
      .filter(([, weight]) => weight !== 1)
      .map(([method, weight]) => [
        code(method.charAt(0).toUpperCase() + method.slice(1)),
        typeof weight === "number"
          ? String(weight)
          : `${weight.each} per ${WEIGHED[weight.of] ?? "item"}`,
      ]),
  );
}

function percent(share: number): string {
  return `${Math.round(share * 100)} %`;
}

function sdkMetricsTable(): string {
  return metricsTable(
    SDK_INSTRUMENTS.map(({ label, ...rest }) => ({
      ...rest,
      labels: label === undefined ? [] : [label],
    })),
  );
}

function metricsTable(
  instruments: readonly Pick<Instrument, "name" | "kind" | "unit" | "labels" | "meaning">[],
): string {
  return table(
    ["Metric", "Kind", "Unit", "Labels", "Meaning"],
    instruments.map(({ name, kind, unit, labels, meaning }) => [
      code(prometheusName(name)),
      kind,
      code(unit),
      labels.map((label) => code(prometheusName(label))).join(", "),
      meaning,
    ]),
  );
}

function commandSections(): string {
  return commandsUnder(PROGRAM, "")
    .flatMap(([line, command]) => [
      `### ${code(line)}`,
      prose(command.description()).replace(/^./, (first) => first.toUpperCase()) + ".",
      ...(command.options.length === 0 ? [] : [commandOptionsTable(command)]),
    ])
    .join("\n\n");
}

function commandOptionsTable(command: Command): string {
  const help = command.createHelp();
  return table(
    ["Option", "Meaning"],
    command.options.map((option) => [
      code(option.flags),
      prose(help.optionDescription(option).replace(' (default: "")', "")),
    ]),
  );
}

/** Returns every command with its usage line, parents before their subcommands. */
function commandsUnder(parent: Command, prefix: string): [string, Command][] {
  return parent.commands.flatMap((command): [string, Command][] => {
    const own = `${prefix}${command.name()}`;
    const words = command.registeredArguments.map((argument) => `<${argument.name()}>`);
    return [[[own, ...words].join(" "), command], ...commandsUnder(command, `${own} `)];
  });
}

function optionsTable(): string {
  return table(
    ["Option", "Variable", "Default", "Meaning"],
    PROGRAM.options.map((option) => [
      code(option.flags),
      option.envVar === undefined ? "" : code(option.envVar),
      option.defaultValueDescription === undefined ? "" : code(option.defaultValueDescription),
      option.description,
    ]),
  );
}

/** Lists the outbound connections of the authority and the command line (S-50). */
function outboundTable(): string {
  const wait = `indefinitely, with at most ${formatDuration(RECONNECT_DELAY_MAX_MS)} between attempts`;
  const connecting = formatDuration(CONNECT_TIMEOUT_MS);
  return table(
    ["From", "To", "Connections", "Connect timeout", "Call timeout", "After a failure"],
    [
      [
        "the authority",
        "Redis, `COATCHECK_REDIS_URL`",
        "3 connections, and a fourth once a revocation has waited for Redis replicas. In a Redis Cluster, these numbers apply to each node. A voter also opens a short one every second",
        connecting,
        formatDuration(COMMAND_TIMEOUT_MS),
        `reconnects ${wait}; does not retry the failed Redis command`,
      ],
      [
        "the authority",
        "the Sentinels that the URL names, and those that they report",
        "1 connection to each Sentinel for each connection to Redis",
        connecting,
        connecting,
        `uses the other Sentinels, and retries ${wait}`,
      ],
      [
        "the authority",
        "[an OpenTelemetry collector](monitoring.md#traces), if configured",
        "connections for exporting traces and metrics",
        "part of the call timeout",
        "10s",
        "retries the export until the timeout, then drops the data and logs the failure",
      ],
      [
        "`coatcheck doctor` and `coatcheck restore`",
        "Redis, `COATCHECK_REDIS_URL`",
        "1 connection for `doctor`, which with TLS also checks each Redis replica, and as many as the authority for `restore`",
        connecting,
        formatDuration(INSPECTION_TIMEOUT_MS),
        "reports the error",
      ],
      [
        "other `coatcheck` commands",
        "the authority, `--target`",
        "1 connection",
        "part of the call timeout",
        formatDuration(COMMAND_DEADLINE_MS),
        "reports the error",
      ],
      [
        "`coatcheck probe`",
        "the authority, each `--target`",
        "3 connections for each SDK process that the probe starts, and 1 for the probe itself",
        "part of the call timeout",
        formatDuration(PROBE_DEADLINE_MS),
        "reports and counts the error, and retries in the next round",
      ],
      [
        "`coatcheck console`",
        "the authority, each `--target`",
        "1 connection, and 1 watch stream to one of the targets",
        "part of the call timeout",
        formatDuration(COMMAND_DEADLINE_MS),
        "shows the error, tries the next target, and repeats reads",
      ],
      [
        "the image's health check",
        "the authority in the same container",
        "1 connection",
        "part of the call timeout",
        formatDuration(HEALTH_DEADLINE_MS),
        "reports the error",
      ],
    ],
  );
}

function connectionsTable(): string {
  return table(
    ["Cause", "Meaning", "`ready()`"],
    Object.entries(CONNECTION_FAILURES).map(([cause, meaning]) => [
      code(cause),
      meaning,
      PERSISTENT_CAUSES.has(cause as ConnectionFailure) ? "rejects" : "waits",
    ]),
  );
}
