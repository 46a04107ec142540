import { StoreFullError, StoreUnavailableError } from "../../store-error.ts";

/*
 * Converts errors of the Redis driver into store errors. No driver error may escape from the store.
 *
 * A `ReplyError` has the command and all its arguments as enumerable fields, so a logger would
 * print digests, subjects and session data. Only the first word of Redis's reply is kept.
 *
 * Each error also states whether the operation may have been applied. Nothing was applied if the
 * connection was not ready, or if Redis rejected the script before starting it, based on the
 * script's flags. A script that a slot migration interrupts has only read data
 * (docs/internals/store-operations.md). After a timeout or a broken connection, the outcome is unknown.
 */

/**
 * A script found that Redis's log is not the one that this instance verified. The call can be
 * retried after a pull has reopened the partition.
 */
export class HistoryChangedError extends StoreUnavailableError {}

const MISSING_PROOFS = {
  TIMEOUT: "its replication state could not be read in time",
  NOREPLICAS: "too few Redis replicas have confirmed that they still replicate from this primary",
  NOVOTES: "too few voters have voted for it",
} as const;

/** The reason why a primary has no valid proof. */
export type MissingProof = keyof typeof MISSING_PROOFS;

/** Redis replied, but there is no recent proof that it has not been replaced as primary. */
export class UnverifiedPrimaryError extends StoreUnavailableError {
  /** The reason code, which `failureReason` reads for the log. */
  readonly code: string;

  constructor(attempt: string, code: MissingProof) {
    const cause = MISSING_PROOFS[code];
    super(
      `Cannot ${attempt}: the Redis primary may have been replaced, because ${cause} (${code})`,
      "unknown",
    );
    this.code = code;
  }
}

/**
 * The error codes with which Redis rejects a script, or a script rejects a call, without applying
 * anything.
 */
const REFUSALS = new Set([
  "ASK",
  "BUSY",
  "CLOSED",
  "CLUSTERDOWN",
  "DEPOSED",
  "LOADING",
  "MASTERDOWN",
  "MISCONF",
  "MOVED",
  "NOAUTH",
  "NOPERM",
  "NOPROTO",
  "NOREPLICAS",
  "NOSCRIPT",
  "NOTPRIMARY",
  "OOM",
  "READONLY",
  "RESERVED",
  "TRYAGAIN",
  "WRONGPASS",
]);

/** Parts of the driver's error messages for commands that it never sent. */
const NEVER_SENT = ["enableOfflineQueue", "offline queue", "Failed to refresh slots cache"];

/** The prefix that the driver adds to cluster errors, because redirections are turned off. */
const REDIRECTION_PREFIX = "Too many Cluster redirections. Last error: ";

/** Returns the code (the first word) of a Redis error reply, or undefined for any other error. */
export function replyCode(error: unknown): string | undefined {
  if (!(error instanceof Error)) {
    return undefined;
  }
  const { message } = error;
  if (message.startsWith(REDIRECTION_PREFIX)) {
    const reply = /^ReplyError: (.*)/s.exec(message.slice(REDIRECTION_PREFIX.length));
    return reply === null ? undefined : codeOf(reply[1] ?? "");
  }
  return error.name === "ReplyError" ? codeOf(message) : undefined;
}

/**
 * Part of Redis's error for a script that accesses a key which is not on this node during a slot
 * migration.
 */
const NON_LOCAL_KEY = "non local key in a cluster node";

function codeOf(reply: string): string {
  if (reply.includes(NON_LOCAL_KEY)) return "TRYAGAIN";
  return /^[A-Z]+/.exec(reply)?.[0] ?? "ERR";
}

/** Returns the name of the command to which Redis replied with this error, if the driver kept it. */
export function refusedCommand(error: unknown): string | undefined {
  const { command, lastNodeError } = (error ?? {}) as {
    command?: { name: string };
    lastNodeError?: Error;
  };
  if (lastNodeError instanceof Error) return refusedCommand(lastNodeError);
  return replyCode(error) === undefined ? undefined : command?.name.toUpperCase();
}

export const USE_ENTERPRISE =
  "For Azure Managed Redis and Redis Cloud, set COATCHECK_REDIS_ENTERPRISE " +
  "(docs/operations/redis-enterprise.md)";

/** True if an ACL denies the command, or if the server has removed or restricted it. */
export function isForbidden(error: unknown): boolean {
  const code = replyCode(error);
  return code === "NOPERM" || code === "ERR";
}

/** Returns an error's message without the prefixes that the driver adds. */
export function driverMessage(error: unknown): string {
  return error instanceof Error
    ? error.message.replace(REDIRECTION_PREFIX, "").replace(/^(?:Reply)?Error: /, "")
    : "";
}

/**
 * True if the code means that a cluster slot is moving or unavailable, and that nothing was
 * applied.
 */
function isMovingSlot(code: string | undefined): boolean {
  return code === "TRYAGAIN" || code === "ASK" || code === "MOVED" || code === "CLUSTERDOWN";
}

/**
 * True if the call should be retried because its slot is moving. A batch is not retried after
 * TRYAGAIN, which may concern only some of its keys; its caller splits it instead.
 */
export function isRetried(call: { readonly isShared?: boolean }, code?: string): boolean {
  return code === "TRYAGAIN" ? call.isShared !== true : isMovingSlot(code);
}

/** True if Redis refused a script before it ran, so that nothing was applied. */
export function isRefusal(code: string | undefined): boolean {
  return code !== undefined && REFUSALS.has(code);
}

/** The codes that indicate that a partition's primary or data may have changed. */
const PRIMARY_CHANGE_CODES = new Set(["CLOSED", "DEPOSED", "MOVED", "NOTPRIMARY", "READONLY"]);

/** True if the code indicates that the partition's primary or data may have changed. */
export function isChangeOfPrimary(code: string | undefined): boolean {
  return code !== undefined && PRIMARY_CHANGE_CODES.has(code);
}

/**
 * Converts any failure of a Redis call into a store error that contains none of the call's
 * arguments.
 */
export function toStoreError(attempt: string, error: unknown): Error {
  if (error instanceof StoreUnavailableError || error instanceof StoreFullError) {
    return error;
  }
  const code = replyCode(error);
  if (code === "OOM" || code === "RESERVED") {
    return new StoreFullError(
      `Cannot ${attempt}: Redis is at or near its memory limit; raise maxmemory`,
    );
  }
  if (code === "CLOSED") {
    return new HistoryChangedError(
      `Cannot ${attempt}: Redis restarted, failed over or lost data, and this instance ` +
        "must first read the revocation log again",
      "no",
    );
  }
  if (code !== undefined) {
    const applied = isRefusal(code) ? "no" : "unknown";
    const hint = driverMessage(error).includes("not allowed from script")
      ? `, because it forbids a command in scripts, which coatcheck doctor names. ${USE_ENTERPRISE}`
      : "";
    return new StoreUnavailableError(
      `Cannot ${attempt}: Redis replied with the error ${code}${hint}`,
      applied,
    );
  }
  const message = driverMessage(error);
  if (message === "Command timed out") {
    return new StoreUnavailableError(
      `Cannot ${attempt}: Redis did not reply within store_wait_max`,
      "unknown",
    );
  }
  return NEVER_SENT.some((part) => message.includes(part))
    ? notConnectedError(attempt)
    : new StoreUnavailableError(`Cannot ${attempt}: the connection to Redis broke`, "unknown");
}

/** Creates the error for a call that was not sent because there is no connection. */
export function notConnectedError(attempt: string): StoreUnavailableError {
  return new StoreUnavailableError(`Cannot ${attempt}: there is no connection to Redis`, "no");
}

/** Creates the error for a call that was not sent because an earlier reply is overdue. */
export function replyOverdueError(attempt: string): StoreUnavailableError {
  return new StoreUnavailableError(
    `Cannot ${attempt}: Redis has not replied to an earlier request within ` +
      "store_wait_max; this request was not sent",
    "no",
  );
}

/**
 * Marks the error of a pull as "not applied" for a call that was waiting for that pull, because the
 * call's own script was never sent.
 */
export function withNothingApplied(error: unknown): unknown {
  return error instanceof StoreUnavailableError
    ? new StoreUnavailableError(error.message, "no")
    : error;
}
