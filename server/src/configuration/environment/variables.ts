import { formatDuration } from "../../base/duration.js";
import { MAX_STALENESS_MS } from "../../session/staleness.js";
import { LOG_LEVELS } from "../../telemetry/logging.js";

/** One variable, as messages and documents describe it. */
export interface VariableDefinition {
  /** The value where it is not set. Absent: it has none, and the meaning says what holds then. */
  readonly default?: string;
  /** The values it takes, in words that fit after "it must be". */
  readonly bound: string;
  readonly meaning: string;
}

/** The address of an authority whose environment names none. */
export const DEFAULT_ADDRESS = "127.0.0.1:7443";

const HOST_AND_PORT = "host:port with a port up to 65535, and brackets around an IPv6 address";
const PEM = "the path of a file in PEM";
const FLAG = { default: "0", bound: "0 or 1, false or true, no or yes, off or on" } as const;

/** Every variable of the authority. Messages, documents and the defaults are made from it. */
export const VARIABLES = {
  COATCHECK_LISTEN: {
    default: DEFAULT_ADDRESS,
    bound: HOST_AND_PORT,
    meaning: "The address that is served. Port 0 is any free one",
  },
  COATCHECK_REDIS_URL: {
    bound: "`redis[s]://…`, `redis[s]+sentinel://h1,h2/name` or `redis[s]+cluster://h1,h2`",
    meaning: "The Redis that keeps the sessions. Without it: the memory store",
  },
  COATCHECK_NAMESPACE: {
    default: "cc:",
    bound: "1 to 32 of A-Z a-z 0-9 _ . - and a colon",
    meaning: "The beginning of every Redis key",
  },
  COATCHECK_REFLECTION: {
    ...FLAG,
    meaning: "`1` serves the schemas to grpcurl and the like",
  },
  COATCHECK_DANGEROUS_PLAINTEXT: {
    ...FLAG,
    meaning: "`1` serves other addresses than loopback without TLS, and without callers",
  },
  COATCHECK_DANGEROUS_REDIS: {
    ...FLAG,
    meaning:
      "`1` starts on a Redis that `coatcheck doctor` refuses, which may lose revocations, and warns",
  },
  COATCHECK_METRICS_LISTEN: {
    bound: "a port of this machine, or host:port",
    meaning: "The address for Prometheus. Without it: no metrics",
  },
  COATCHECK_NO_AUDIT: {
    ...FLAG,
    meaning: "Writes nothing to the audit trail, so nobody can tell later who did what",
  },
  COATCHECK_ARCHIVE_FILE: {
    bound: "the path of a file",
    meaning:
      "The [archive](../operations/audit.md#archive-ended-sessions) of ended sessions, as JSON lines. Without it: none",
  },
  COATCHECK_AUDIT_FILE: {
    bound: "the path of a file",
    meaning:
      "A second place for the audit trail, as [JSON lines](../operations/audit.md#export-the-trail-to-a-file). Without it: none",
  },
  COATCHECK_LOG_LEVEL: {
    default: "info",
    bound: `one of ${LOG_LEVELS.join(", ")}`,
    meaning: "The least level that is logged, in JSON lines on stderr",
  },
  COATCHECK_MAX_STALENESS: {
    default: formatDuration(MAX_STALENESS_MS.default),
    bound:
      `a duration from ${formatDuration(MAX_STALENESS_MS.min)} to ` +
      `${formatDuration(MAX_STALENESS_MS.max)}; a number without a unit is milliseconds`,
    meaning: "The bound L: how long a cache may go on accepting. Lower costs more Syncs",
  },
  COATCHECK_TLS_CERT: {
    bound: PEM,
    meaning: "The authority's certificate, then those up to its issuer's root. Without: plaintext",
  },
  COATCHECK_TLS_KEY: { bound: PEM, meaning: "The key of that certificate; both or neither" },
  COATCHECK_TLS_CLIENT_CA: {
    bound: PEM,
    meaning: "The signers of clients' certificates. Given, every client must bring one",
  },
  COATCHECK_REDIS_CA: {
    bound: PEM,
    meaning:
      "The signers of the certificates of a `rediss://` Redis and its Sentinels. Without: the system's",
  },
  COATCHECK_REDIS_PASSWORD_FILE: {
    bound: "the path of a file",
    meaning:
      "The password for Redis and nothing else. The URL then names the user alone, `redis://user:@host`",
  },
  COATCHECK_CONFIG: {
    bound: "the path of a file in YAML",
    meaning: "The configuration file. Without it: no callers, the default policy and limits",
  },
} as const satisfies Readonly<Record<string, VariableDefinition>>;

/** The name of one variable. */
export type VariableName = keyof typeof VARIABLES;

/** The bound of a variable, in words that fit after "it must be". */
export function boundOf(name: string): string {
  const definitions: Readonly<Record<string, VariableDefinition>> = VARIABLES;
  return definitions[name]?.bound ?? "text";
}
