/**
 * The longest retry delay that the SDK honours, in ms. Without this cap, one misread response, or
 * one from an instance that has since stopped, could silence a client indefinitely.
 */
export const RETRY_AFTER_MAX_MS = 5_000;

/**
 * True if the authority is shedding load. Without a retry delay, `overloaded` comes from a transport
 * limit.
 */
export function isShed(error: SessionAuthorityError): boolean {
  return error.reason === "overloaded" && retryAfterMsOf(error) > 0;
}

/** Returns the retry delay that the authority requested, capped, in ms; 0 if it requested none. */
export function retryAfterMsOf(error: SessionAuthorityError): number {
  return Math.min(error.retryAfterMs ?? 0, RETRY_AFTER_MAX_MS);
}

/**
 * The reason why a call failed.
 *
 * The SDK itself reports these reasons:
 *
 * - `unreachable`: no authority instance could be reached, or the connection broke. The error's
 *   `connectionFailure` has the cause.
 * - `timeout`: no response arrived before the deadline.
 * - `cancelled`: the call's `AbortSignal` was aborted.
 * - `closed`: the client has been closed.
 * - `unusable-reply`: the response was malformed, out of date or about another session.
 * - `too-many-calls`: the client has reached its limit of pending validations (`inFlightMax`) or of
 *   connections watched with `follow`.
 *
 * The other reasons correspond to the `ErrorReason` enum of the gRPC API:
 *
 * - `invalid-field`: a request field is invalid. The error's `metadata` has `field` and `bound`.
 * - `unknown-policy`: no policy with that name is configured.
 * - `request-id-reused`: the request id was already used with different arguments.
 * - `request-superseded`: the request was already applied, and its token cannot be returned again.
 * - `session-not-found`: no such session exists for this tenant and subject.
 * - `session-not-live`: the session has ended, or a login marker has refused the login. In that case,
 *   the error's `metadata` has `login_marker`.
 * - `version-conflict`: `expectedVersion` or `baseVersion` is outdated, or every attempt conflicted with a
 *   concurrent update.
 * - `session-limit-reached`: the subject or device is at its session limit, and the policy denies
 *   new sessions.
 * - `tenant-limit-reached`: the tenant is at its limit of live sessions.
 * - `except-session-not-live`: `exceptSessionId` is not a live session of the subject.
 * - `subject-already-bound`: the session is already logged in, and the call would change its
 *   subject, policy or lifetime.
 * - `recovery-not-allowed`: the session's policy does not allow recovery.
 * - `session-still-live`: the session cannot be recovered, because it has not expired.
 * - `provider-logged-out`: the OpenID Connect provider has already ended this login.
 * - `rate-limited`: the caller or the subject has exceeded a rate limit.
 * - `overloaded`: the authority is shedding load.
 * - `too-many-cutoffs`: `revokeTenant` was called with a `clientId`, but the tenant already has
 *   such revocations in effect for the maximum number of client ids.
 * - `too-many-watchers`: the authority instance is at its limit of watch streams.
 * - `watcher-too-slow`: the client read its watch stream too slowly and was disconnected.
 * - `store-full`: the session store has no capacity for a new session.
 * - `store-unavailable`: the authority could not reach its session store.
 * - `store-outcome-unknown`: the session store did not respond, so the change may have been
 *   applied.
 * - `key-unavailable`: the authority instance lacks the key that decrypts the session's attributes,
 *   or the key that signs or verifies a delegation token.
 * - `unsupported-schema`: the stored data was written by a newer version of the authority.
 * - `behind`: the authority instance has not yet read the revocation log as far as the client has,
 *   or a login marker cannot be checked.
 * - `wrong-deployment`: the client's log position comes from another deployment.
 * - `draining`: the authority instance is shutting down.
 * - `not-started`: the call timed out or was cancelled before it reached the session store.
 * - `caller-unknown`: the authority could not identify this service.
 * - `caller-not-allowed`: this service lacks the required role or tenant.
 * - `not-implemented`: the authority, or a proxy in front of it, does not support the call.
 * - `internal`: an unexpected error occurred.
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
  | "provider-logged-out"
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
 * The reason why the SDK could not connect to the authority, or lost the connection. The section
 * "Diagnose connection problems" of docs/sdk/validation.md explains each value.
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

/** The constructor argument of a {@link SessionAuthorityError}. */
export interface FailureDetails {
  /** The reason why the call failed. */
  readonly reason: FailureReason;
  /** `"no"` if the call changed nothing, and `"unknown"` if it may have taken effect. */
  readonly applied: "no" | "unknown";
  /** The error message. */
  readonly message: string;
  /** Whether the SDK retries this kind of failure automatically. Defaults to `false`. */
  readonly retryable?: boolean;
  /** The delay that the authority requested before a retry, in milliseconds. */
  readonly retryAfterMs?: number | undefined;
  /** The cause of a connection failure. */
  readonly connectionFailure?: ConnectionFailure | undefined;
  /** Details that the authority added, such as `field`, `bound` or `session_id`. */
  readonly metadata?: ReadonlyMap<string, string>;
  /** The underlying error. */
  readonly cause?: unknown;
}

/**
 * The error for a failed call to the authority. Expected outcomes are not errors: for example,
 * validating an expired token returns a result of the kind `invalid`.
 */
export class SessionAuthorityError extends Error {
  /** Always `"SessionAuthorityError"`. */
  override readonly name = "SessionAuthorityError";
  /** The reason why the call failed. Branch on this code instead of the message. */
  readonly reason: FailureReason;
  /**
   * `"no"` if the call changed nothing. `"unknown"` if it may have taken effect: read the session
   * to find out, or retry with the same `requestId`.
   */
  readonly applied: "no" | "unknown";
  /**
   * Whether this is a kind of failure that the SDK retries automatically (gRPC `UNAVAILABLE`). The
   * SDK makes up to three attempts within the deadline before it reports the error.
   */
  readonly retryable: boolean;
  /**
   * The delay that the authority requested before a retry, in milliseconds, or `undefined` if it
   * requested none.
   */
  readonly retryAfterMs: number | undefined;
  /** The cause of a connection failure, or `undefined` if the connection was not the problem. */
  readonly connectionFailure: ConnectionFailure | undefined;
  /**
   * Details from the authority, such as the name of an invalid field (`field`) and its allowed
   * values (`bound`). They never contain a token.
   */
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

/** Wraps any thrown value in a `SessionAuthorityError`, unless it already is one. */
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
 * Returns the class name of an error from application code, for logging. The error's message is not
 * logged, because it could contain a token.
 */
export function errorClassOf(thrown: unknown): string {
  try {
    const name = thrown instanceof Error ? thrown.name : typeof thrown;
    return /^\w{1,40}$/.test(name) ? name : "Error";
  } catch {
    return "Error";
  }
}

/** Creates the error for a malformed response. No part of such a response may be used. */
export function unusableReply(problem: string): SessionAuthorityError {
  return new SessionAuthorityError({
    reason: "unusable-reply",
    applied: "unknown",
    message: `Invalid response from the authority: ${problem}`,
  });
}
