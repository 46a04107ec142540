import { StoreFullError, StoreUnavailableError } from "../../store-error.js";

/*
 * Turns the errors of the Redis library into those of the store; none gets past here.
 *
 * A `ReplyError` carries the command with all its arguments as enumerable fields, and
 * a logger prints those: digests, subjects and facts would be in the log. So only the
 * first word of Redis's answer goes on.
 *
 * The error also tells if the effect may have happened. Redis checks a script's flags
 * before it starts it, so a refusal of the whole script applied nothing; and nothing
 * was applied where the connection was not ready. A script that a moving slot stops on its way
 * has read and not written (docs/internals/storage.md). After a timeout or a broken
 * connection nobody knows, and the error says so.
 */

/** A script refused a history that the replica has not opened. Once it has, the call can be made again. */
export class HistoryChangedError extends StoreUnavailableError {}

/** Redis answered, and does not prove that its replicas follow it: another may have taken its place. */
export class UnprovenError extends StoreUnavailableError {
  /** The reason, as failure-reason.ts names it. */
  readonly code: string;

  constructor(attempt: string, code: "NOREPLICAS" | "TIMEOUT") {
    const cause =
      code === "TIMEOUT"
        ? "its replication state could not be read in time"
        : "too few Redis replicas have confirmed that they follow it";
    super(
      `Cannot ${attempt}: the Redis primary may have been replaced, because ${cause} (${code})`,
      "unknown",
    );
    this.code = code;
  }
}

/** The codes with which Redis refuses to start a script, or a script refuses by itself. */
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
  "TRYAGAIN",
  "WRONGPASS",
]);

/** Messages of the library for a command that it did not send. */
const NEVER_SENT = ["enableOfflineQueue", "offline queue", "Failed to refresh slots cache"];

/** The words that the driver puts before an error of a cluster where it follows no redirection. */
const NOT_FOLLOWED = "Too many Cluster redirections. Last error: ";

/** Reads the first word of Redis's answer; undefined where it was not Redis that failed. */
export function replyCode(error: unknown): string | undefined {
  if (!(error instanceof Error)) {
    return undefined;
  }
  const { message } = error;
  if (message.startsWith(NOT_FOLLOWED)) {
    const answer = /^ReplyError: (.*)/s.exec(message.slice(NOT_FOLLOWED.length));
    return answer === null ? undefined : codeOf(answer[1] ?? "");
  }
  return error.name === "ReplyError" ? codeOf(message) : undefined;
}

/** Redis's words for a key of a script that is on another node, or in none, while its slot moves. */
const ELSEWHERE = "non local key in a cluster node";

function codeOf(answer: string): string {
  if (answer.includes(ELSEWHERE)) return "TRYAGAIN";
  return /^[A-Z]+/.exec(answer)?.[0] ?? "ERR";
}

/** Reads what the driver says, without the words that it puts before. */
export function driverMessage(error: unknown): string {
  return error instanceof Error
    ? error.message.replace(NOT_FOLLOWED, "").replace(/^(?:Reply)?Error: /, "")
    : "";
}

/** True if the code tells that a slot of the cluster is being moved, and that nothing was applied. */
function isMovingSlot(code: string | undefined): boolean {
  return code === "TRYAGAIN" || code === "ASK" || code === "MOVED" || code === "CLUSTERDOWN";
}

/** True if a call waits for a moving slot. A shared one does not wait for the keys of some. */
export function isTriedAgain(call: { readonly isShared?: boolean }, code?: string): boolean {
  return code === "TRYAGAIN" ? call.isShared !== true : isMovingSlot(code);
}

/** True if Redis refused a script before it ran, so that nothing was applied. */
export function isRefusal(code: string | undefined): boolean {
  return code !== undefined && REFUSALS.has(code);
}

/** The codes that tell that a partition may have another primary, or another history. */
const CHANGES = new Set(["CLOSED", "DEPOSED", "MOVED", "NOTPRIMARY", "READONLY"]);

/** True if the code tells that the partition may have another primary or history now. */
export function isChangeOfPrimary(code: string | undefined): boolean {
  return code !== undefined && CHANGES.has(code);
}

/** Turns any failure of a Redis call into an error of the store, with nothing of its arguments. */
export function toStoreError(attempt: string, error: unknown): Error {
  if (error instanceof StoreUnavailableError || error instanceof StoreFullError) {
    return error;
  }
  const code = replyCode(error);
  if (code === "OOM") {
    return new StoreFullError(`Cannot ${attempt}: Redis is at its memory limit; raise maxmemory`);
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
    return new StoreUnavailableError(
      `Cannot ${attempt}: Redis replied with the error ${code}`,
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
    ? notReady(attempt)
    : new StoreUnavailableError(`Cannot ${attempt}: the connection to Redis broke`, "unknown");
}

/** Makes the error of a call that was not sent. */
export function notReady(attempt: string): StoreUnavailableError {
  return new StoreUnavailableError(`Cannot ${attempt}: there is no connection to Redis`, "no");
}

/** Makes the error of a call that was not sent, because others wait already. */
export function silent(attempt: string): StoreUnavailableError {
  return new StoreUnavailableError(
    `Cannot ${attempt}: Redis has not replied to an earlier request within ` +
      "store_wait_max; this request was not sent",
    "no",
  );
}

/** Corrects the error of a pull that a call waited for: the call's own script was not sent. */
export function withNothingApplied(error: unknown): unknown {
  return error instanceof StoreUnavailableError
    ? new StoreUnavailableError(error.message, "no")
    : error;
}
