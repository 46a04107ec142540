import { z } from "zod";

import { type ListenAddress, parseAddress, withDefaultHost } from "../../base/address.ts";
import { parseDuration } from "../../base/duration.ts";
import { LOG_LEVELS, type LogLevel } from "../../base/log.ts";
import { MAX_STALENESS_MS } from "../../session/policy.ts";
import type { OtlpSettings } from "../../telemetry/otlp-export.ts";
import type { TlsFiles } from "../../transport/certificate-files.ts";
import { missingProtections } from "../../transport/exposure.ts";
import type { RedisCredentialFiles } from "../redis-credentials.ts";
import { cleanValue, isOff, parseBoolean, quoteValue } from "../values.ts";
import { cleanPath } from "./command-variables.ts";
import { readOtlp } from "./read-otlp.ts";
import { readRedisLogin, REDIS_LOGIN_VARIABLES, type RedisLoginVariable } from "./redis-login.ts";
import { readRedisSafety, type RedisSafety } from "./redis-safety.ts";
import { allowedValuesOf, type VariableName, VARIABLES } from "./variables.ts";

/*
 * Reads the authority's environment variables, once at startup. An invalid value stops the process
 * with a message that names the variable, the value and the allowed values. An unknown COATCHECK_
 * variable is also an error, because a misspelt setting would otherwise go unnoticed.
 */

/** The settings from environment variables. They cannot change while the process runs. */
export interface EnvironmentSettings {
  readonly listen: ListenAddress;
  /**
   * The Redis URL, or undefined for the memory store. It may contain a password, so never print it.
   */
  readonly redisUrl: string | undefined;
  /** The prefix of every Redis key, so that deployments can share a Redis. */
  readonly namespace: string;
  /** Turns gRPC reflection on or off. If unset, it is on only for development (S-30). */
  readonly reflection: boolean | undefined;
  /** The address of the metrics endpoint, or undefined if metrics are not served. */
  readonly metricsListen: ListenAddress | undefined;
  /** The address of the HTTP health endpoints, or undefined if they are not served. */
  readonly healthListen: ListenAddress | undefined;
  /** The settings of the OTLP export, or undefined if nothing is exported. */
  readonly otlp: OtlpSettings | undefined;
  /** The path of the file to which the audit trail is exported, if any. */
  readonly auditPath: string | undefined;
  /** True if nothing is written to the audit trail. */
  readonly noAudit: boolean;
  /** True if the write streams are refused. */
  readonly noWriteStreams: boolean;
  /** The path of the archive file for ended sessions, if any. */
  readonly archivePath: string | undefined;
  /** The directory of the revocation journal, if any. */
  readonly journalPath: string | undefined;
  /** The age in ms from which a full Redis loses unused anonymous sessions, if it may. */
  readonly evictUnusedAfterMs: number | undefined;
  /** The idle time in ms from which it loses any anonymous session, if it may. */
  readonly evictIdleAfterMs: number | undefined;
  readonly logLevel: LogLevel;
  /** The staleness bound L, in ms. */
  readonly maxStalenessMs: number;
  /** The paths of the TLS files, or undefined if the authority serves plaintext. */
  readonly tls: TlsFiles | undefined;
  /** Allows listening on a non-loopback address without TLS. */
  readonly dangerousPlaintext: boolean;
  /** Allows starting on a Redis that fails the preflight check. */
  readonly dangerousRedis: boolean;
  /** The files and names with which to log in to Redis. */
  readonly redisLogin: RedisCredentialFiles;
  /** The declared Redis replicas, and the checks of Redis that are overridden. */
  readonly redisSafety: RedisSafety;
  /** The path of the configuration file: policies, tenants, callers, limits. */
  readonly configurationPath: string | undefined;
  /**
   * The unparsed variables, for the command in the banner. The Redis URL may contain a password.
   */
  readonly given: Readonly<Partial<Record<VariableName, string>>>;
}

/** An invalid environment variable. The message is safe to show to the operator. */
export class EnvironmentError extends Error {
  override readonly name = "EnvironmentError";
}

// Matches the authority's own variables. It excludes COATCHECK_TEST_ variables, which authorities
// inherit from the test suite, and the connection settings of the command line.
const AUTHORITY_VARIABLE =
  /^COATCHECK_(?!TEST_|(TARGET|SERVICE_KEY|SERVICE_KEY_FILE|CA|CERT|CERT_KEY)$)/;
const NAMESPACE = /^[A-Za-z0-9_.-]{1,32}:$/;

const flag = z.string().transform(parseBoolean).pipe(z.boolean()).default(false);
const path = z.string().min(1).optional();
const minimumAge = z.string().transform(parseDuration).pipe(z.number().min(60_000));
const redisLogin = Object.fromEntries(
  Object.keys(REDIS_LOGIN_VARIABLES).map((name) => [name, path]),
) as Record<RedisLoginVariable, typeof path>;
const logLevel = z
  .string()
  .toLowerCase()
  .transform((level) => (level === "warning" ? "warn" : level))
  .pipe(z.enum(LOG_LEVELS));

const schema = z.strictObject({
  COATCHECK_LISTEN: z.string().default(VARIABLES.COATCHECK_LISTEN.default),
  COATCHECK_REDIS_URL: z
    .string()
    .transform((url) => url.replace(/^[a-z+]+:/i, (scheme) => scheme.toLowerCase()))
    .optional(),
  COATCHECK_NAMESPACE: z.string().regex(NAMESPACE).default(VARIABLES.COATCHECK_NAMESPACE.default),
  COATCHECK_REFLECTION: flag.unwrap().optional(),
  COATCHECK_DANGEROUS_PLAINTEXT: flag,
  COATCHECK_DANGEROUS_REDIS: flag,
  COATCHECK_METRICS_LISTEN: z.string().optional(),
  COATCHECK_HEALTH_LISTEN: z.string().optional(),
  COATCHECK_AUDIT_FILE: path,
  COATCHECK_NO_AUDIT: flag,
  COATCHECK_NO_WRITE_STREAMS: flag,
  COATCHECK_ARCHIVE_FILE: path,
  COATCHECK_JOURNAL_DIR: path,
  COATCHECK_EVICT_UNUSED_SESSIONS_AFTER: minimumAge.optional(),
  COATCHECK_EVICT_IDLE_SESSIONS_AFTER: minimumAge.optional(),
  COATCHECK_LOG_LEVEL: logLevel.default(VARIABLES.COATCHECK_LOG_LEVEL.default),
  COATCHECK_MAX_STALENESS: z.string().default(VARIABLES.COATCHECK_MAX_STALENESS.default),
  COATCHECK_TLS_CERT: path,
  COATCHECK_TLS_KEY: path,
  COATCHECK_TLS_CLIENT_CA: path,
  ...redisLogin,
  COATCHECK_REDIS_REPLICAS: z.string().optional(),
  COATCHECK_REDIS_MIN_REPLICAS: z.string().optional(),
  COATCHECK_REDIS_MAX_LAG: z.string().optional(),
  COATCHECK_REDIS_TEMPORARY_REPLICAS: z.string().optional(),
  COATCHECK_REDIS_DURABILITY: z.string().optional(),
  COATCHECK_REDIS_ENTERPRISE: z.string().optional(),
  COATCHECK_VOTER: z.string().optional(),
  COATCHECK_REQUIRE_VOTES: flag,
  COATCHECK_ALLOW_FAILBACK: flag,
  COATCHECK_REDIS_SKIP_CHECKS: z.string().optional(),
  COATCHECK_CONFIG: path,
} satisfies Record<VariableName, z.ZodType>);

/** Reads the environment. Throws an `EnvironmentError` for the first mistake. */
export function readEnvironment(environment: NodeJS.ProcessEnv = process.env): EnvironmentSettings {
  const given = readAuthorityVariables(environment);
  const result = schema.safeParse(given);
  if (!result.success) {
    throw toEnvironmentError(result.error.issues, given);
  }
  const variables = result.data;
  const listen = parseListen("COATCHECK_LISTEN", variables.COATCHECK_LISTEN);
  const tls = readTls(variables);
  const missing = missingProtections({
    listen,
    storeKind: variables.COATCHECK_REDIS_URL === undefined ? "memory" : "redis",
    hasTls: tls !== undefined,
    // Callers are checked later, after the configuration file has been read.
    hasCallers: true,
    dangerousPlaintext: variables.COATCHECK_DANGEROUS_PLAINTEXT,
  });
  if (missing.tls) {
    throw new EnvironmentError(
      `Cannot set COATCHECK_LISTEN to ${variables.COATCHECK_LISTEN}: a non-loopback address needs TLS. ` +
        "Set COATCHECK_TLS_CERT and COATCHECK_TLS_KEY, or COATCHECK_DANGEROUS_PLAINTEXT=1 on a trusted network",
    );
  }
  if (missing.store) {
    throw new EnvironmentError(
      `Cannot set COATCHECK_LISTEN to ${variables.COATCHECK_LISTEN}: the memory store can only ` +
        "be used on a loopback address. Set COATCHECK_REDIS_URL to store sessions in Redis",
    );
  }
  return Object.freeze({
    listen,
    redisUrl: parseRedisUrl(variables.COATCHECK_REDIS_URL),
    namespace: variables.COATCHECK_NAMESPACE,
    reflection: variables.COATCHECK_REFLECTION,
    metricsListen: readEndpoint("COATCHECK_METRICS_LISTEN", variables),
    healthListen: readEndpoint("COATCHECK_HEALTH_LISTEN", variables),
    otlp: readOtlp(environment).settings,
    auditPath: variables.COATCHECK_AUDIT_FILE,
    noAudit: variables.COATCHECK_NO_AUDIT,
    noWriteStreams: variables.COATCHECK_NO_WRITE_STREAMS,
    archivePath: variables.COATCHECK_ARCHIVE_FILE,
    journalPath: readJournalPath(variables),
    evictUnusedAfterMs: variables.COATCHECK_EVICT_UNUSED_SESSIONS_AFTER,
    evictIdleAfterMs: variables.COATCHECK_EVICT_IDLE_SESSIONS_AFTER,
    logLevel: variables.COATCHECK_LOG_LEVEL,
    maxStalenessMs: parseStaleness(variables.COATCHECK_MAX_STALENESS),
    tls,
    dangerousPlaintext: variables.COATCHECK_DANGEROUS_PLAINTEXT,
    dangerousRedis: variables.COATCHECK_DANGEROUS_REDIS,
    redisLogin: readRedisLogin(variables, (message) => {
      throw new EnvironmentError(message);
    }),
    redisSafety: readRedisSafety(variables, (name, bound) => {
      throw invalidValue(name, given[name], bound);
    }),
    configurationPath: variables.COATCHECK_CONFIG,
    given,
  });
}

/** Returns a warning for each variable whose invalid value is ignored instead of rejected. */
export function readEnvironmentWarnings(): readonly string[] {
  return readOtlp(process.env).warnings;
}

/**
 * Reads the COATCHECK_ variables, and strips the white space and quotes that an env file can leave.
 */
function readAuthorityVariables(environment: NodeJS.ProcessEnv): Record<string, string> {
  const given: Record<string, string> = {};
  for (const [rawName, value] of Object.entries(environment)) {
    // The first name of an env file can begin with a byte-order mark.
    const name = rawName.trim();
    const isShadowed = name !== rawName && name in environment;
    if (
      value === undefined ||
      isShadowed ||
      !AUTHORITY_VARIABLE.test(name) ||
      isServiceLink(name, value)
    )
      continue;
    if (value.includes("-----BEGIN")) {
      throw new EnvironmentError(
        `Cannot use ${name}: it contains PEM text. Save the text in a file and set the variable to its path`,
      );
    }
    if (isOff(cleanValue(value)) && allowedValuesOf(name).endsWith(", or off")) continue;
    given[name] = isPathVariable(name) ? cleanPath(value) : cleanValue(value);
  }
  return given;
}

/*
 * Kubernetes puts the address of every Service of a namespace into the environment of every pod,
 * under the Service's name: a Service called "coatcheck" gives
 * COATCHECK_PORT=tcp://10.3.104.46:7443 and seven more, one called "coatcheck-metrics" the same
 * with METRICS in the names
 * (https://kubernetes.io/docs/concepts/services-networking/service/#environment-variables).
 */

const SERVICE_LINKS: readonly (readonly [name: RegExp, value: RegExp])[] = [
  [/_SERVICE_HOST$/, /^[0-9a-fA-F.:]+$/],
  [/_SERVICE_PORT(_[A-Z0-9_]+)?$/, /^\d{1,5}$/],
  [/_PORT(_\d+_(TCP|UDP|SCTP))?$/, /^(tcp|udp|sctp):\/\//],
  [/_PORT_\d+_(TCP|UDP|SCTP)_(PROTO|PORT|ADDR)$/, /^(tcp|udp|sctp|\d{1,5}|[0-9a-fA-F.:]+)$/],
];

/**
 * True if Kubernetes set this variable for a Service. The value is checked as well as the name,
 * because COATCHECK_PORT=7443, for example, is an operator's mistake and must be reported.
 */
function isServiceLink(name: string, value: string): boolean {
  return SERVICE_LINKS.some(([names, values]) => names.test(name) && values.test(value));
}

function isPathVariable(name: string): boolean {
  const fields: Readonly<Record<string, z.ZodType>> = schema.shape;
  return fields[name] === path;
}

function invalidValue(name: string, value = "", bound = allowedValuesOf(name)): EnvironmentError {
  return new EnvironmentError(`Cannot set ${name} to ${quoteValue(value)}: it must be ${bound}`);
}

/** Reads the three TLS variables, which only make sense together. */
function readTls(variables: z.output<typeof schema>): TlsFiles | undefined {
  const {
    COATCHECK_TLS_CERT: certPath,
    COATCHECK_TLS_KEY: keyPath,
    COATCHECK_TLS_CLIENT_CA: clientCaPath,
  } = variables;
  if (certPath !== undefined && keyPath !== undefined) {
    return Object.freeze({ certPath, keyPath, clientCaPath });
  }
  if (certPath !== undefined || keyPath !== undefined || clientCaPath !== undefined) {
    throw new EnvironmentError(
      "Cannot use TLS: COATCHECK_TLS_CERT and COATCHECK_TLS_KEY must both be set if " +
        "any COATCHECK_TLS_ variable is set",
    );
  }
  return undefined;
}

/** Rejects a journal for the memory store, where it would suggest that something is durable. */
function readJournalPath(variables: z.output<typeof schema>): string | undefined {
  const { COATCHECK_JOURNAL_DIR: journalPath, COATCHECK_REDIS_URL: url } = variables;
  if (journalPath !== undefined && url === undefined) {
    throw new EnvironmentError(
      "Cannot use COATCHECK_JOURNAL_DIR: it only applies to Redis, so COATCHECK_REDIS_URL must be set",
    );
  }
  return journalPath;
}

function toEnvironmentError(
  issues: readonly z.core.$ZodIssue[],
  given: Readonly<Record<string, string | undefined>>,
): EnvironmentError {
  const [issue] = issues;
  if (issue?.code === "unrecognized_keys") {
    return new EnvironmentError(
      `Unknown environment variable ${issue.keys.join(", ")}. Valid variables: ` +
        Object.keys(VARIABLES).join(", "),
    );
  }
  const name = String(issue?.path[0]);
  return invalidValue(name, given[name]);
}

function parseListen(name: string, text: string): ListenAddress {
  const address = parseAddress(text);
  if (address === undefined) throw invalidValue(name, text);
  return address;
}

/** A port without a host means 127.0.0.1, so that it is exposed to the network only on request. */
function readEndpoint(
  name: "COATCHECK_METRICS_LISTEN" | "COATCHECK_HEALTH_LISTEN",
  variables: z.output<typeof schema>,
): ListenAddress | undefined {
  const text = variables[name];
  return text === undefined ? undefined : parseListen(name, withDefaultHost(text));
}

function parseRedisUrl(text: string | undefined): string | undefined {
  if (text !== undefined && !/^rediss?(\+sentinel|\+cluster)?:\/\/\S+$/.test(text)) {
    // The message omits the value, because a mistyped URL may still contain a password (INC-15).
    throw new EnvironmentError(
      "Cannot use COATCHECK_REDIS_URL: it must begin with redis://, rediss://, " +
        "redis[s]+sentinel:// or redis[s]+cluster://, and must not contain a space (write %20)",
    );
  }
  return text;
}

function parseStaleness(text: string): number {
  const millis = /^\d{1,6}$/.test(text) ? Number(text) : parseDuration(text);
  if (!(millis >= MAX_STALENESS_MS.min && millis <= MAX_STALENESS_MS.max)) {
    throw invalidValue("COATCHECK_MAX_STALENESS", text);
  }
  return millis;
}
