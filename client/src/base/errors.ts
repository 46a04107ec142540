/**
 * The cause of a failed call: one of the authority's own reasons (`ErrorReason`
 * of the contract), or one of this library's.
 *
 * - `unreachable`: no replica could be reached, or the connection broke;
 *   `connectionFailure` says why.
 * - `timeout`: no answer within the deadline.
 * - `cancelled`: the caller's signal aborted.
 * - `closed`: the client has been closed.
 * - `unusable-reply`: an answer arrived that may not be used: too old, older
 *   than what this client had applied, of another session, or malformed.
 * - `too-many-calls`: this client has as many calls in flight as it may.
 */
export type FailureReason =
  | "invalid-field"
  | "request-id-reused"
  | "request-superseded"
  | "session-not-found"
  | "session-not-live"
  | "version-conflict"
  | "session-limit-reached"
  | "except-session-not-live"
  | "subject-already-bound"
  | "recovery-not-allowed"
  | "session-still-live"
  | "rate-limited"
  | "overloaded"
  | "too-many-cutoffs"
  | "store-full"
  | "tenant-limit-reached"
  | "store-unavailable"
  | "key-unavailable"
  | "store-outcome-unknown"
  | "behind"
  | "watcher-too-slow"
  | "wrong-deployment"
  | "draining"
  | "not-implemented"
  | "internal"
  | "unsupported-schema"
  | "caller-not-allowed"
  | "caller-unknown"
  | "too-many-watchers"
  | "unknown-policy"
  | "not-started"
  | "unreachable"
  | "timeout"
  | "cancelled"
  | "closed"
  | "unusable-reply"
  | "too-many-calls";

/**
 * The reason for which a call had no connection. docs/sdk/validation.md has what each
 * means, and what to do.
 */
export type ConnectionFailure =
  | "connection-refused"
  | "no-route"
  | "name-unknown"
  | "address-invalid"
  | "connect-timeout"
  | "connection-closed"
  | "connection-lost"
  | "certificate-untrusted"
  | "certificate-expired"
  | "certificate-name-mismatch"
  | "client-certificate-required"
  | "client-certificate-refused"
  | "tls-refused"
  | "not-tls"
  | "not-http2"
  | "connection-failed";

/** The fields of a `SessionAuthorityError`. */
export interface FailureDetails {
  readonly reason: FailureReason;
  readonly applied: "no" | "unknown";
  readonly message: string;
  /** True if the library itself retries this kind of failure. */
  readonly retryable?: boolean;
  readonly retryAfterMs?: number | undefined;
  readonly connectionFailure?: ConnectionFailure | undefined;
  /** Details that the authority added, such as `field`, `bound` or `session_id`. */
  readonly metadata?: ReadonlyMap<string, string>;
  readonly cause?: unknown;
}

/**
 * A call to the authority that failed. An expected answer is never an error:
 * an expired session is a result.
 */
export class SessionAuthorityError extends Error {
  override readonly name = "SessionAuthorityError";
  /** The cause, one of a closed set to switch over. */
  readonly reason: FailureReason;
  /** `no`: this call changed nothing. `unknown`: it may have; read, or repeat it. */
  readonly applied: "no" | "unknown";
  /** True if the library itself retries this kind of failure. */
  readonly retryable: boolean;
  /** The pause that the authority asks for, in ms from now; undefined if it asks for none. */
  readonly retryAfterMs: number | undefined;
  /** The reason for which there was no connection; undefined if there was one. */
  readonly connectionFailure: ConnectionFailure | undefined;
  /** Details that the authority added, such as `field` and `bound`. Never a token. */
  readonly metadata: ReadonlyMap<string, string>;

  constructor(details: FailureDetails) {
    super(details.message, details.cause === undefined ? undefined : { cause: details.cause });
    this.reason = details.reason;
    this.applied = details.applied;
    this.retryable = details.retryable ?? false;
    this.retryAfterMs = details.retryAfterMs;
    this.connectionFailure = details.connectionFailure;
    this.metadata = details.metadata ?? new Map();
  }
}

/** Turns whatever was thrown into this library's error. */
export function toSessionAuthorityError(thrown: unknown): SessionAuthorityError {
  if (thrown instanceof SessionAuthorityError) return thrown;
  return new SessionAuthorityError({
    reason: "internal",
    applied: "unknown",
    message: `The call failed unexpectedly: ${thrown instanceof Error ? thrown.message : "the thrown value is not an Error"}`,
    cause: thrown,
  });
}

/**
 * Names the class of what somebody else's code threw, for the log. Its message may hold anything,
 * a token too.
 */
export function errorClassOf(thrown: unknown): string {
  try {
    const name = thrown instanceof Error ? thrown.name : typeof thrown;
    return /^\w{1,40}$/.test(name) ? name : "Error";
  } catch {
    return "Error";
  }
}

/** Builds the error for a reply that cannot be understood: nothing may rest on such a reply. */
export function unusableReply(what: string): SessionAuthorityError {
  return new SessionAuthorityError({
    reason: "unusable-reply",
    applied: "unknown",
    message: `Invalid response from the authority: ${what}`,
  });
}
