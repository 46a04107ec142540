import { driverMessage, refusedCommand, replyCode } from "./redis-error.ts";

/*
 * Reduces a Redis failure to a one-word reason code, and explains each code for the log.
 *
 * The code comes from Redis, the operating system, TLS or Coatcheck. The rest of the driver's error
 * is discarded, because it contains host names and command arguments.
 */

/** Reason codes for errors that can only be recognized by their message. */
const MESSAGE_PATTERNS: readonly (readonly [part: RegExp, reason: string])[] = [
  [/^Command timed out|^Socket timeout|^timeout$/, "TIMEOUT"],
  [/user executing the script can't|ACL failure in script/, "NOPERM"],
  [/non local key in a cluster node/, "TRYAGAIN"],
  [/^None of startup nodes|^Connection is closed|enableOfflineQueue|offline queue/, "CLOSED"],
  [/certificate/, "CERTIFICATE"],
  [/^Unknown RESP type|^Protocol error/, "PROTOCOL"],
];

/** Matches a Redis error code at the start of a message, or a system error code within it. */
const CODE = /^([A-Z]{3,})\b|\b(E[A-Z]{5,}|EPIPE)\b/;

/** Advice for an operator whose URL names a database that Redis refuses to select. */
export const DATABASE_ADVICE =
  "Coatcheck before 0.2.0 silently used database 0 in this case. If it ran that way, a URL " +
  "ending in /0 keeps the existing sessions. To change the database, stop every instance first " +
  "(before granting +select, too): instances on different databases do not share revocations";

const CLIENT_CERTIFICATE_ADVICE =
  "If Redis requires a client certificate, check that COATCHECK_REDIS_CERT and " +
  "COATCHECK_REDIS_KEY are set, and that Redis trusts that certificate";

/** Redis gives no reason on a TLS connection, and a reset can overtake its reply on any other. */
const MAXCLIENTS_ADVICE =
  "The server may also be at maxclients: check rejected_connections in INFO";

const REFUSAL_ADVICE = "Check its log, and that the command is supported and not renamed";

const CLUSTER_ADVICE = "If the server is no Redis Cluster, remove +cluster from the URL";

/** Explanations of the common reason codes, with the fix if there is one. */
const EXPLANATIONS: Readonly<Record<string, string>> = {
  ASK: "a slot of the Redis cluster is moving to another node",
  BUSY: "Redis is blocked by a long-running script. Wait for it, or stop it with SCRIPT KILL",
  CLOSED: "the connection to Redis was closed",
  CLUSTERDOWN: "some slots of the Redis cluster are not served by any node. Check CLUSTER INFO",
  DEPOSED:
    "this Redis node has an outdated revocation log, because another node replaced it as " +
    "primary. Shut it down, or make it a replica. If it is the right primary, restart this instance",
  ECONNREFUSED: "the connection was refused. Check that Redis is running at the configured address",
  ECONNRESET:
    "the connection to Redis was reset. If that repeats, check whether Redis is at maxclients",
  ENOTFOUND: "the host name in the Redis URL cannot be resolved",
  EPIPE: `the server closed the connection. Check the network and whether the port uses TLS. ${MAXCLIENTS_ADVICE}`,
  ERR: `Redis refused a command. ${REFUSAL_ADVICE}. ${CLUSTER_ADVICE}`,
  ERR_TLS_CERT_ALTNAME_INVALID:
    "the certificate of Redis is not valid for its address. Connect by a name in the " +
    "certificate, or set COATCHECK_REDIS_SERVER_NAME",
  ETIMEDOUT:
    "the connection to Redis timed out. Check the address, the network and whether the port uses TLS",
  FAILOVER: "the Sentinels named another primary, so the connection is moving there",
  LOADING: "Redis is still loading its data into memory",
  MASTERDOWN: "this Redis node is a replica that has lost the connection to its primary",
  MAXCLIENTS:
    "Redis refuses new connections, because it is at maxclients. Raise that setting, or close " +
    "other clients' connections",
  MISCONF: "Redis rejects writes because it cannot save to disk. Check its free disk space",
  MOVED:
    "another node of the Redis cluster now serves the slot. This is normal during a failover or " +
    "resharding. If it lasts, check CLUSTER NODES, that the node is not at maxclients, and that " +
    "the Redis URL has +cluster",
  NOAUTH: "Redis requires a password, but none is configured. Set COATCHECK_REDIS_PASSWORD_FILE",
  NOPERM: "the Redis user lacks a required ACL permission. Grant it with ACL SETUSER",
  NOREPLICAS:
    "fewer Redis replicas follow the primary than min-replicas-to-write or " +
    "COATCHECK_REDIS_REPLICAS requires. Check the Redis replicas",
  NOVOTES:
    "fewer than two voters vote for this Redis primary. It may have been replaced, or the voters " +
    "may be down. coatcheck doctor names the missing ones",
  NOT_SENTINEL: "an address in the Redis URL is not a Sentinel. Check its port",
  NO_PRIMARY: "the Sentinels do not know the primary that the Redis URL names. Check that name",
  NO_SENTINEL:
    "none of the Sentinels in the Redis URL can be reached. If they are running, check the network and their maxclients",
  OOM:
    "Redis is at or near its memory limit and rejects new data. History is evicted first, so if " +
    "this lasts, sessions or other keys fill it. See coatcheck doctor, and raise maxmemory. " +
    "If COATCHECK_REDIS_ENTERPRISE is set, check that it matches the size of the database",
  PROTOCOL: "the server is not Redis, or it requires TLS. Check the port, or use rediss://",
  READONLY:
    "this Redis node is a read-only replica. Unless a failover is in progress, point the " +
    "Redis URL at the primary",
  REFUSED_BY_SENTINEL: `a Sentinel replied with an error. ${REFUSAL_ADVICE}`,
  RESET_BEFORE_REPLY:
    "the server reset the connection before its first reply. If Redis requires TLS, use a " +
    `rediss:// URL. ${MAXCLIENTS_ADVICE}`,
  SELECT_REFUSED: `Redis refuses to select the database in the URL. ${DATABASE_ADVICE}`,
  SENTINEL_MAXCLIENTS:
    "a Sentinel refuses new connections, because it is at maxclients. Raise that setting in its " +
    "sentinel.conf, or close other clients' connections",
  SENTINEL_NOAUTH:
    "a Sentinel requires a password, but none is configured. Set " +
    "COATCHECK_REDIS_SENTINEL_PASSWORD_FILE",
  SENTINEL_NOPERM:
    "a Sentinel does not allow its user to ask for the primary. Grant " +
    "+sentinel|get-master-addr-by-name on the Sentinels",
  SENTINEL_TLS:
    "the TLS handshake with a Sentinel failed. Check its certificate, COATCHECK_REDIS_CA, " +
    `COATCHECK_REDIS_SERVER_NAME and COATCHECK_REDIS_CERT. ${MAXCLIENTS_ADVICE}`,
  SENTINEL_WRONGPASS:
    "a Sentinel rejected the user name or password. Check COATCHECK_REDIS_SENTINEL_USER and " +
    "COATCHECK_REDIS_SENTINEL_PASSWORD_FILE, which default to the login for Redis",
  TIMEOUT: "Redis did not reply in time. Check its load, the network and the CPU of this instance",
  TLS_RESET: `the server reset the TLS connection before its first reply. ${CLIENT_CERTIFICATE_ADVICE}. ${MAXCLIENTS_ADVICE}`,
  TRYAGAIN: "a slot of the Redis cluster is moving to another node",
  WRONGPASS:
    "Redis rejected the user name or password. Check the Redis URL and the password file, which is read without white space around its text",
};

/** Returns the reason code of a failure. It never contains hosts, arguments or passwords. */
export function failureReason(error: unknown): string {
  return findReason(error) ?? "UNKNOWN";
}

function findReason(error: unknown): string | undefined {
  if (!(error instanceof Error)) {
    return undefined;
  }
  const message = driverMessage(error);
  const nested: unknown = Reflect.get(error, "lastNodeError");
  const patternCode = MESSAGE_PATTERNS.find(([part]) => part.test(message))?.[1];
  const reason = findReason(nested) ?? systemCode(error) ?? patternCode ?? codeIn(message);
  return reason ?? (replyCode(error) === undefined ? undefined : "ERR");
}

function systemCode(error: Error): string | undefined {
  const code: unknown = Reflect.get(error, "code");
  // OpenSSL 3.2 and later have codes with a slash, such as ERR_SSL_SSL/TLS_ALERT_BAD_CERTIFICATE.
  return typeof code === "string" && /^[A-Z][A-Z0-9_/]+$/.test(code) ? code : undefined;
}

function codeIn(message: string): string | undefined {
  const [, redisCode, errnoCode] = CODE.exec(message) ?? [];
  return redisCode ?? errnoCode;
}

/** True if the reason code comes from a failed TLS handshake. */
export function isTlsFailure(reason: string): boolean {
  return /CERT|SIGNATURE|TLS|SSL/.test(reason);
}

/** Explains a reason code in words, for use after a colon in a message. */
export function explainReason(reason: string): string {
  if (/ALERT_(?:\w*CERTIFICATE|UNKNOWN_CA)/.test(reason)) {
    return "Redis requires a client certificate that it trusts. Check COATCHECK_REDIS_CERT and COATCHECK_REDIS_KEY";
  }
  if (reason.includes("_ALERT_")) {
    return `Redis ended the TLS connection with an alert. ${CLIENT_CERTIFICATE_ADVICE}`;
  }
  const fallback = isTlsFailure(reason)
    ? "the TLS handshake with Redis failed. Check its certificate and COATCHECK_REDIS_CA"
    : "a connection or command to Redis failed. Check the network, the Redis log and whether the port uses TLS";
  return EXPLANATIONS[reason] ?? fallback;
}

/** Explains a failure like `explainReason`, but names a refused command, without its arguments. */
export function explainFailure(error: unknown): string {
  const reason = failureReason(error);
  const command = refusedCommand(error);
  return command === undefined || (reason !== "ERR" && reason in EXPLANATIONS)
    ? explainReason(reason)
    : `Redis refused the command ${command}. ${command === "CLUSTER" ? CLUSTER_ADVICE : REFUSAL_ADVICE}`;
}
