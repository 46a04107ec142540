import { driverMessage } from "./redis-error.js";

/*
 * Names the reason of a failure of Redis in one word, and what it means.
 *
 * The word is a code of Redis, of the system or of TLS, or one of ours. Nothing else of a
 * driver's error goes on: it carries hosts and arguments.
 */

/** Words for what Redis, the system or TLS say in sentences. */
const SENTENCES: readonly (readonly [part: RegExp, reason: string])[] = [
  [/^Command timed out|^Socket timeout|^timeout$/, "TIMEOUT"],
  [/user executing the script can't|ACL failure in script/, "NOPERM"],
  [/non local key in a cluster node/, "TRYAGAIN"],
  [/^None of startup nodes|^Connection is closed|enableOfflineQueue|offline queue/, "CLOSED"],
  [/got an invalid reply: null/, "NO_PRIMARY"],
  // After each break the driver says so first, before it has asked any.
  [/^All sentinels are unreachable\. Retrying from scratch after \d+ms\.$/, "CLOSED"],
  [/certificate/, "CERTIFICATE"],
  [/^Unknown RESP type|^Protocol error/, "PROTOCOL"],
];

/** A code of Redis at the beginning, or one of the system within a sentence about Sentinels. */
const CODE = /^([A-Z]{3,})\b|\b(E[A-Z]{5,}|EPIPE|WRONGPASS|NOAUTH|NOPERM)\b/;

/** The choices of an operator whose URL names a database that Redis does not select. */
export const DATABASE_ADVICE =
  "Coatcheck before 0.2.0 silently used database 0 in this case. If it ran that way, a URL " +
  "ending in /0 keeps the existing sessions. To change the database, stop every instance first " +
  "(before granting +select, too): instances on different databases do not share revocations";

/** Codes that are more than a word to look up. */
const MEANINGS: Readonly<Record<string, string>> = {
  BUSY: "Redis is blocked by a long-running script. Wait for it, or stop it with SCRIPT KILL",
  CLOSED: "the connection to Redis was closed",
  CLUSTERDOWN: "some slots of the Redis cluster are not served by any node. Check CLUSTER INFO",
  DEPOSED:
    "this Redis node has an outdated revocation log, because another node replaced it as " +
    "primary. Shut it down, or make it a replica",
  ECONNREFUSED: "the connection was refused. Check that Redis is running at the configured address",
  ECONNRESET: "the connection to Redis was reset",
  ENOTFOUND: "the host name in the Redis URL cannot be resolved",
  ETIMEDOUT: "the connection to Redis timed out. Check the address and the network",
  LOADING: "Redis is still loading its data into memory",
  MASTERDOWN: "this Redis node is a replica that has lost the connection to its primary",
  MISCONF: "Redis rejects writes because it cannot save to disk. Check its free disk space",
  NOAUTH: "Redis requires a password, but none is configured. Set COATCHECK_REDIS_PASSWORD_FILE",
  NOPERM: "the Redis user lacks a required ACL permission. Grant it with ACL SETUSER",
  NOREPLICAS:
    "fewer Redis replicas follow the primary than min-replicas-to-write requires. Check " +
    "the Redis replicas",
  NO_PRIMARY: "the Sentinels do not know the primary that the Redis URL names. Check that name",
  NO_SENTINEL: "none of the Sentinels in the Redis URL can be reached",
  OOM: "Redis has reached its memory limit and rejects new data. Raise maxmemory",
  PROTOCOL: "the server is not Redis, or it requires TLS. Check the port, or use rediss://",
  READONLY:
    "this Redis node is a read-only replica. Unless a failover is in progress, point the " +
    "Redis URL at the primary",
  SELECT_REFUSED: `Redis refuses to select the database in the URL. ${DATABASE_ADVICE}`,
  TIMEOUT: "Redis did not reply in time. Check its load and the network",
  TRYAGAIN: "a slot of the Redis cluster is moving to another node",
  WRONGPASS: "Redis rejected the user name or password. Check the Redis URL and the password file",
};

/** Names the reason of a failure in one word: a code, and nothing of hosts, arguments or passwords. */
export function failureReason(error: unknown): string {
  return findReason(error) ?? "UNKNOWN";
}

function findReason(error: unknown): string | undefined {
  if (!(error instanceof Error)) {
    return undefined;
  }
  const message = driverMessage(error);
  const nested: unknown = Reflect.get(error, "lastNodeError");
  const sentence = SENTENCES.find(([part]) => part.test(message))?.[1];
  return findReason(nested) ?? systemCode(error) ?? sentence ?? codeIn(message);
}

function systemCode(error: Error): string | undefined {
  const code: unknown = Reflect.get(error, "code");
  return typeof code === "string" && /^[A-Z][A-Z0-9_]+$/.test(code) ? code : undefined;
}

function codeIn(message: string): string | undefined {
  const [, answered, system] = CODE.exec(message) ?? [];
  // The driver tells of a Sentinel that cannot be asked, and keeps the reason to itself.
  return answered ?? system ?? (/\bsentinels?\b/.test(message) ? "NO_SENTINEL" : undefined);
}

/** Says what a reason means, as the rest of a sentence about Redis. */
export function meaningOf(reason: string): string {
  const isTls = /CERT|SIGNATURE|TLS|SSL/.test(reason);
  const fallback = isTls
    ? "the TLS handshake with Redis failed. Check its certificate and COATCHECK_REDIS_CA"
    : "a connection or command to Redis failed. Check the network and the Redis log";
  return MEANINGS[reason] ?? fallback;
}
