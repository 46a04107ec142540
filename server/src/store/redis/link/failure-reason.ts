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
  BUSY: "a script has been running for too long",
  CLOSED: "the connection was closed",
  CLUSTERDOWN: "the cluster does not serve every slot",
  DEPOSED: "another Redis has a newer history: it was replaced as primary",
  ECONNREFUSED: "nothing listens there",
  ECONNRESET: "the connection was reset",
  ENOTFOUND: "the name of its host is not known",
  ETIMEDOUT: "no connection came up in time",
  LOADING: "it loads its data",
  MASTERDOWN: "it is a replica that has lost its primary",
  MISCONF: "it cannot write to its disk, and takes no changes",
  NOAUTH: "it wants a password, and has got none",
  NOPERM: "the user may not run a command that is needed",
  NOREPLICAS: "it has lost its replicas, and takes no changes",
  NO_PRIMARY: "the Sentinels know no primary of that name",
  NO_SENTINEL: "no Sentinel can be asked for the primary",
  OOM: "it is at its memory limit, and takes nothing new",
  PROTOCOL: "what answers there is not Redis, or wants TLS",
  READONLY: "it is a replica, and takes no changes",
  SELECT_REFUSED: `it refuses to select the database in the URL. ${DATABASE_ADVICE}`,
  TIMEOUT: "it does not answer in time",
  TRYAGAIN: "a slot of the cluster is being moved",
  WRONGPASS: "it refuses the user or the password",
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
  return MEANINGS[reason] ?? (isTls ? "its certificate is not accepted" : "it cannot be used");
}
