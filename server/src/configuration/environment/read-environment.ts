import { existsSync } from "node:fs";

import { z } from "zod";

import { parseDuration } from "../../base/duration.js";
import type { ListenAddress } from "../../base/listen-address.js";
import { MAX_STALENESS_MS } from "../../session/staleness.js";
import { LOG_LEVELS, type LogLevel } from "../../telemetry/logging.js";
import type { OtlpSettings } from "../../telemetry/otlp-export.js";
import type { TlsFiles } from "../../transport/certificate-files.js";
import { lackingProtection } from "../../transport/exposure.js";
import { cleanValue, parseBoolean, quoteValue } from "../spellings.js";
import { otelWarnings } from "./otel-variables.js";
import { readOtlp } from "./read-otlp.js";
import { isServiceLink } from "./service-links.js";
import { boundOf, VARIABLES, type VariableName } from "./variables.js";

/*
 * The only reader of the environment. It reads once, at the start. A mistake ends the
 * process with a sentence that names the variable, the value and the bound. An unknown
 * COATCHECK_ variable is a mistake too: a misspelt limit that is silently ignored is
 * found in an incident.
 */

/** The settings of the environment: those that hold until the process ends. */
export interface EnvironmentSettings {
  readonly listen: ListenAddress;
  /** Undefined: the memory store. It may carry a password, so it is never printed. */
  readonly redisUrl: string | undefined;
  /** Every Redis key begins with it, so that deployments can share a Redis. */
  readonly namespace: string;
  /** True: schemas are served to tools such as grpcurl. Off, because they help an attacker too (S-30). */
  readonly reflection: boolean;
  /** The address that serves metrics. Undefined: none does. */
  readonly metricsListen: ListenAddress | undefined;
  /** The signals that go to a collector. Undefined: none does. */
  readonly otlp: OtlpSettings | undefined;
  /** The path of the file that gets the audit trail. Undefined: none does. */
  readonly auditPath: string | undefined;
  /** True if nothing is written to the audit trail. */
  readonly noAudit: boolean;
  /** The path of the file that gets ended sessions. Undefined: none does. */
  readonly archivePath: string | undefined;
  readonly logLevel: LogLevel;
  /** The staleness bound L, in ms. */
  readonly maxStalenessMs: number;
  /** The paths of the certificates. Undefined: plaintext. */
  readonly tls: TlsFiles | undefined;
  /** True: other addresses than loopback may be served without TLS. */
  readonly dangerousPlaintext: boolean;
  /** True: a Redis that the doctor refuses is used all the same. */
  readonly dangerousRedis: boolean;
  /** The path of the authorities that sign Redis's certificate, PEM. Undefined: the system's. */
  readonly redisCaPath: string | undefined;
  /** A file with the password for Redis, in place of the one in the URL. */
  readonly redisPasswordPath: string | undefined;
  /** The path of the configuration file: policies, tenants, callers, limits. */
  readonly configurationPath: string | undefined;
  /** The variables as they were given, to start another process like this one. Never printed whole. */
  readonly given: Readonly<Partial<Record<VariableName, string>>>;
}

/** A mistake in the environment. The message is for the person who made it. */
export class EnvironmentError extends Error {
  override readonly name = "EnvironmentError";
}

// COATCHECK_TEST_ variables steer the test suite, which starts authorities that inherit them, and
// the named ones tell the operator's command where the authority is and who asks.
const OURS = /^COATCHECK_(?!TEST_|(TARGET|SERVICE_KEY|SERVICE_KEY_FILE|CA|CERT|CERT_KEY)$)/;
const NAMESPACE = /^[A-Za-z0-9_.-]{1,32}:$/;
/** `password@` or `user:password@`, but not `user:@`. */
const PASSWORD_IN_URL = /:\/\/(?!@)[^/]*[^/:]@/;

const flag = z.string().transform(parseBoolean).pipe(z.boolean()).default(false);
const path = z.string().min(1).optional();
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
  COATCHECK_REFLECTION: flag,
  COATCHECK_DANGEROUS_PLAINTEXT: flag,
  COATCHECK_DANGEROUS_REDIS: flag,
  COATCHECK_METRICS_LISTEN: z.string().optional(),
  COATCHECK_AUDIT_FILE: path,
  COATCHECK_NO_AUDIT: flag,
  COATCHECK_ARCHIVE_FILE: path,
  COATCHECK_LOG_LEVEL: logLevel.default(VARIABLES.COATCHECK_LOG_LEVEL.default),
  COATCHECK_MAX_STALENESS: z.string().default(VARIABLES.COATCHECK_MAX_STALENESS.default),
  COATCHECK_TLS_CERT: path,
  COATCHECK_TLS_KEY: path,
  COATCHECK_TLS_CLIENT_CA: path,
  COATCHECK_REDIS_CA: path,
  COATCHECK_REDIS_PASSWORD_FILE: path,
  COATCHECK_CONFIG: path,
} satisfies Record<VariableName, z.ZodType>);

/** Reads the environment. Throws an `EnvironmentError` for the first mistake. */
export function readEnvironment(environment: NodeJS.ProcessEnv = process.env): EnvironmentSettings {
  const given = readOurs(environment);
  const result = schema.safeParse(given);
  if (!result.success) {
    throw explain(result.error.issues, given);
  }
  const variables = result.data;
  const listen = parseListen("COATCHECK_LISTEN", variables.COATCHECK_LISTEN);
  const tls = readTls(variables);
  const lacks = lackingProtection({
    listen,
    storeKind: variables.COATCHECK_REDIS_URL === undefined ? "memory" : "redis",
    hasTls: tls !== undefined,
    // The file that names them is read later.
    hasCallers: true,
    dangerousPlaintext: variables.COATCHECK_DANGEROUS_PLAINTEXT,
  });
  if (lacks.tls) {
    throw new EnvironmentError(
      `Cannot set COATCHECK_LISTEN to ${variables.COATCHECK_LISTEN}: a non-loopback address needs TLS. ` +
        "Set COATCHECK_TLS_CERT and COATCHECK_TLS_KEY, or COATCHECK_DANGEROUS_PLAINTEXT=1 on a trusted network",
    );
  }
  if (lacks.store) {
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
    metricsListen:
      variables.COATCHECK_METRICS_LISTEN === undefined
        ? undefined
        : parseMetricsListen("COATCHECK_METRICS_LISTEN", variables.COATCHECK_METRICS_LISTEN),
    otlp: readOtlp(environment, (name, bound) => {
      throw refusal(name, environment[name], bound);
    }),
    auditPath: variables.COATCHECK_AUDIT_FILE,
    noAudit: variables.COATCHECK_NO_AUDIT,
    archivePath: variables.COATCHECK_ARCHIVE_FILE,
    logLevel: variables.COATCHECK_LOG_LEVEL,
    maxStalenessMs: parseStaleness(variables.COATCHECK_MAX_STALENESS),
    tls,
    dangerousPlaintext: variables.COATCHECK_DANGEROUS_PLAINTEXT,
    dangerousRedis: variables.COATCHECK_DANGEROUS_REDIS,
    redisCaPath: readRedisCa(variables),
    redisPasswordPath: readRedisPasswordPath(variables),
    configurationPath: variables.COATCHECK_CONFIG,
    given,
  });
}

/** Returns a sentence for each variable that is ignored rather than refused. */
export function readEnvironmentWarnings(): readonly string[] {
  return otelWarnings(process.env);
}

/** Reads the COATCHECK_ variables without what an env file leaves around names and values. */
function readOurs(environment: NodeJS.ProcessEnv): Record<string, string> {
  const given: Record<string, string> = {};
  for (const [written, value] of Object.entries(environment)) {
    // The first name of an env file can begin with a byte-order mark.
    const name = written.trim();
    const isShadowed = name !== written && name in environment;
    if (value === undefined || isShadowed || !OURS.test(name) || isServiceLink(name, value))
      continue;
    if (value.includes("-----BEGIN")) {
      throw new EnvironmentError(
        `Cannot use ${name}: it contains PEM text. Save the text in a file and set the variable to its path`,
      );
    }
    given[name] = isPathVariable(name) ? cleanPath(value) : cleanValue(value);
  }
  return given;
}

/** The name of an existing file may really end in a space. */
function cleanPath(value: string): string {
  return existsSync(value) ? value : cleanValue(value);
}

function isPathVariable(name: string): boolean {
  const fields: Readonly<Record<string, z.ZodType>> = schema.shape;
  return fields[name] === path;
}

function refusal(name: string, value = "", bound = boundOf(name)): EnvironmentError {
  return new EnvironmentError(`Cannot set ${name} to ${quoteValue(value)}: it must be ${bound}`);
}

/** The operator's own service key, by value or by file: everybody can read arguments. */
interface ServiceKeySource {
  readonly key: string | undefined;
  /** A file that holds it. Where both are given, the file counts. */
  readonly path: string | undefined;
}

/** Reads where the operator's own service key is. */
export function readServiceKeySource(
  environment: NodeJS.ProcessEnv = process.env,
): ServiceKeySource {
  const file = environment["COATCHECK_SERVICE_KEY_FILE"];
  return {
    key: environment["COATCHECK_SERVICE_KEY"],
    path: file === undefined ? undefined : cleanPath(file),
  };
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

/** Refuses an authority for a Redis without TLS: it would look as if the connection were protected. */
function readRedisCa(variables: z.output<typeof schema>): string | undefined {
  const caPath = variables.COATCHECK_REDIS_CA;
  if (caPath !== undefined && variables.COATCHECK_REDIS_URL?.startsWith("rediss") !== true) {
    throw new EnvironmentError(
      "Cannot use COATCHECK_REDIS_CA: it only applies to Redis over TLS, so COATCHECK_REDIS_URL must begin with rediss://",
    );
  }
  return caPath;
}

/** Refuses a password file beside a password in the URL: nobody could tell which one counts. */
function readRedisPasswordPath(variables: z.output<typeof schema>): string | undefined {
  const passwordPath = variables.COATCHECK_REDIS_PASSWORD_FILE;
  const url = variables.COATCHECK_REDIS_URL;
  if (passwordPath !== undefined && (url === undefined || PASSWORD_IN_URL.test(url))) {
    throw new EnvironmentError(
      "Cannot use COATCHECK_REDIS_PASSWORD_FILE: COATCHECK_REDIS_URL must be set and must not " +
        "contain a password. To give only a user name, write redis://user:@host",
    );
  }
  return passwordPath;
}

function explain(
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
  return refusal(name, given[name]);
}

function parseListen(name: string, text: string): ListenAddress {
  const [, bracketed, plain, digits] =
    /^(?:\[([0-9a-fA-F:.]+)\]|([^:@[\]\s]+)):(\d{1,5})$/.exec(text) ?? [];
  const host = bracketed ?? plain;
  const port = Number(digits);
  if (host === undefined || !(port <= 65_535)) {
    throw refusal(name, text, boundOf("COATCHECK_LISTEN"));
  }
  return Object.freeze({ host, port });
}

/**
 * Reads where metrics are to be served; `name` is the setting that says so. A port alone is this
 * machine's: what is not asked for is not shown to the network.
 */
export function parseMetricsListen(name: string, text: string): ListenAddress {
  const isPort = /^:?\d+$/.test(text);
  return parseListen(name, isPort ? `127.0.0.1:${text.replace(":", "")}` : text);
}

function parseRedisUrl(text: string | undefined): string | undefined {
  if (text !== undefined && !/^rediss?(\+sentinel|\+cluster)?:\/\/\S+$/.test(text)) {
    // The value is left out: it may be a URL with a password and one wrong letter (INC-15).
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
    throw refusal("COATCHECK_MAX_STALENESS", text);
  }
  return millis;
}
