import { formatDuration } from "../../base/duration.ts";
import { LOG_LEVELS } from "../../base/log.ts";
import { MAX_STALENESS_MS } from "../../session/policy.ts";
import { DEFAULT_ADDRESS } from "./health-variables.ts";
import { REDIS_LOGIN_VARIABLES } from "./redis-login.ts";
import { REDIS_SAFETY_VARIABLES } from "./redis-safety.ts";

/** The description of an environment variable, for errors, help and docs. */
export interface VariableDefinition {
  /** The default value. If there is none, `meaning` describes the behaviour without the variable. */
  readonly default?: string;
  /** The allowed values, phrased to follow "it must be". If they end in ", or off", `off` means unset. */
  readonly bound: string;
  readonly meaning: string;
}

const ADDRESS_DESCRIPTION =
  "host:port, with a port from 0 to 65535 and an IPv6 address in brackets";
const ENDPOINT_DESCRIPTION = `${ADDRESS_DESCRIPTION}, or only a port for 127.0.0.1, or off`;
const PEM_PATH_DESCRIPTION = "the path of a PEM file";
const BOOLEAN_VARIABLE = {
  default: "0",
  bound: "0 or 1, false or true, no or yes, off or on",
} as const;

/** Every environment variable of the authority. It supplies the defaults, errors, help and docs. */
export const VARIABLES = {
  COATCHECK_LISTEN: {
    default: DEFAULT_ADDRESS,
    bound: ADDRESS_DESCRIPTION,
    meaning: "The address on which the authority listens for gRPC calls. Port 0 picks a free port",
  },
  COATCHECK_REDIS_URL: {
    bound: "`redis[s]://…`, `redis[s]+sentinel://h1,h2/name` or `redis[s]+cluster://h1,h2`",
    meaning:
      "The Redis that stores the sessions. If unset, an instance stores them in its memory and loses them when it stops",
  },
  COATCHECK_NAMESPACE: {
    default: "cc:",
    bound: "1 to 32 characters from A-Z a-z 0-9 _ . - followed by a colon",
    meaning: "The prefix of every Redis key, so that several deployments can share a Redis",
  },
  COATCHECK_REFLECTION: {
    bound: BOOLEAN_VARIABLE.bound,
    meaning: "Enables gRPC server reflection. If unset, it is on only on loopback without callers",
  },
  COATCHECK_DANGEROUS_PLAINTEXT: {
    ...BOOLEAN_VARIABLE,
    meaning:
      "Allows listening on a non-loopback address without TLS. In that case, the authority also starts if no callers are configured for authentication. Use it only on a trusted network",
  },
  COATCHECK_DANGEROUS_REDIS: {
    ...BOOLEAN_VARIABLE,
    meaning:
      "Starts with a warning even if Redis fails the safety checks of `coatcheck doctor`. Such a Redis can lose revocations. `COATCHECK_REDIS_SKIP_CHECKS` overrides single checks",
  },
  COATCHECK_METRICS_LISTEN: {
    bound: ENDPOINT_DESCRIPTION,
    meaning:
      "The address on which Prometheus metrics are served, at `/metrics`. If unset, they are not served",
  },
  COATCHECK_HEALTH_LISTEN: {
    bound: ENDPOINT_DESCRIPTION,
    meaning:
      "The address on which `/livez` and `/readyz` are served, always as plain HTTP. If unset, only the gRPC health service is available",
  },
  COATCHECK_NO_AUDIT: {
    ...BOOLEAN_VARIABLE,
    meaning:
      "Stops this instance from writing to the audit trail, so its changes to sessions cannot be traced to a caller",
  },
  COATCHECK_NO_WRITE_STREAMS: {
    ...BOOLEAN_VARIABLE,
    meaning:
      "Turns the [write streams](../protocol/streams.md) off, so that SDKs send every write as a unary call, which costs more CPU",
  },
  COATCHECK_ARCHIVE_FILE: {
    bound: "the path of a file",
    meaning:
      "A file to which ended sessions are appended as JSON lines. If unset, this instance writes no archive",
  },
  COATCHECK_AUDIT_FILE: {
    bound: "the path of a file",
    meaning:
      "A file to which the audit trail is exported as JSON lines. If unset, this instance does not export the trail",
  },
  COATCHECK_JOURNAL_DIR: {
    bound: "the path of a directory",
    meaning:
      "A directory for the [revocation journal](../operations/backup.md#keep-a-revocation-journal), from which revocations are replayed after Redis has lost them. If unset, restoring a backup brings revoked sessions back",
  },
  COATCHECK_EVICT_UNUSED_SESSIONS_AFTER: {
    bound: "a duration of at least 1m, such as 15m, or off",
    meaning:
      "The age from which [unused anonymous sessions](memory-pressure.md#evict-unused-sessions) are deleted if Redis stays short of memory. Logins without a `subject` are anonymous too. They go before security history",
  },
  COATCHECK_EVICT_IDLE_SESSIONS_AFTER: {
    bound: "a duration of at least 1m, such as 1h, or off",
    meaning:
      "The idle time from which [any anonymous session](memory-pressure.md#evict-idle-sessions) is deleted if Redis has refused new ones for a minute. This ends carts, and logins without a `subject`. If this and the previous variable are unset, no session is deleted to free memory",
  },
  COATCHECK_LOG_LEVEL: {
    default: "info",
    bound: `one of ${LOG_LEVELS.join(", ")}`,
    meaning: "The minimum level of the log, which is written to stderr as JSON lines",
  },
  COATCHECK_MAX_STALENESS: {
    default: formatDuration(MAX_STALENESS_MS.default),
    bound:
      `a duration from ${formatDuration(MAX_STALENESS_MS.min)} to ` +
      `${formatDuration(MAX_STALENESS_MS.max)}; a number without a unit is milliseconds`,
    meaning:
      "The staleness bound L: the longest time for which a cache may accept a revoked session. A lower value makes SDKs poll the authority more often",
  },
  COATCHECK_TLS_CERT: {
    bound: PEM_PATH_DESCRIPTION,
    meaning:
      "The authority's TLS certificate, followed by any intermediate certificates. If unset, the authority serves plaintext",
  },
  COATCHECK_TLS_KEY: {
    bound: PEM_PATH_DESCRIPTION,
    meaning: "The private key for `COATCHECK_TLS_CERT`. Set both variables or neither",
  },
  COATCHECK_TLS_CLIENT_CA: {
    bound: PEM_PATH_DESCRIPTION,
    meaning:
      "The CA certificates that verify client certificates. If set, every client must present a certificate (mutual TLS)",
  },
  ...REDIS_LOGIN_VARIABLES,
  ...REDIS_SAFETY_VARIABLES,
  COATCHECK_CONFIG: {
    bound: "the path of a YAML file",
    meaning:
      "The configuration file, with policies, tenants, callers and limits. If unset, callers are not authenticated and the defaults apply",
  },
} as const satisfies Readonly<Record<string, VariableDefinition>>;

export type VariableName = keyof typeof VARIABLES;

/** Returns the allowed values of a variable, phrased to follow "it must be". */
export function allowedValuesOf(name: string): string {
  const definitions: Readonly<Record<string, VariableDefinition>> = VARIABLES;
  return definitions[name]?.bound ?? "text";
}
