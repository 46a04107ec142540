import type { Clock } from "../base/clock.ts";
import type { ConnectionFailure, FailureReason, SessionAuthorityError } from "../base/errors.ts";
import { instantOf, type Instant } from "../base/instant.ts";
import type { Logger } from "../base/logger.ts";

/**
 * The cause of a failed Sync request or watch stream: a {@link ConnectionFailure} if the connection
 * failed, and a {@link FailureReason} otherwise.
 */
export type FailureCause = FailureReason | ConnectionFailure;

/** The two calls that keep the cache up to date. */
type FreshnessCall = "sync" | "stream";

/** A recorded failure of a Sync or the watch stream. */
export interface NotedFailure {
  /** Which call failed: a Sync request or the watch stream. */
  readonly call: FreshnessCall;
  /** The cause of the failure. */
  readonly cause: FailureCause;
  readonly at: Instant;
}

/**
 * The causes that persist until an operator changes a configuration, a certificate or the
 * authority. `connection-closed` is not listed: the peer may have rejected the certificate, but it
 * may also be temporarily full.
 */
export const PERSISTENT_CAUSES: ReadonlySet<FailureCause> = new Set<FailureCause>([
  "caller-unknown",
  "caller-not-allowed",
  "invalid-field",
  "not-implemented",
  "address-invalid",
  "certificate-untrusted",
  "certificate-expired",
  "certificate-name-mismatch",
  "client-certificate-required",
  "client-certificate-refused",
  "not-tls",
]);

/**
 * The number of consecutive calls that must fail before a cause counts as persistent. Each call
 * goes to the next authority instance, and a single instance may not have reloaded its
 * configuration yet.
 */
export const PERSISTENT_FAILURES_MIN = 3;

/** The authority's limits on watch streams. No other name from a response is logged. */
const WATCH_LIMITS = ["streams_per_peer_max", "watchers_max"];

/** A retry normally finds another instance within this time, so a drain is not logged earlier. */
const ROUTINE_DRAIN_MS = 1_000;

/** The maximum number of log lines per minute, however often the cause changes. */
const LINES_PER_MINUTE = 5;

const NO_RESPONSE = "no Sync request has finished";
const NO_STORE = "store-unavailable (the authority cannot reach Redis)";
const UNCONFIRMED =
  "the authority responds, but cannot confirm its revocation log; check its connection to Redis";

/**
 * Tracks why Syncs or the watch stream are failing, and logs each change of cause once. It has no
 * timer, so a rate-limited line is logged on a later call.
 */
export class FailureTracker {
  readonly #clock: Clock;
  readonly #logger: Logger | undefined;
  readonly #currentErrors = new Map<FreshnessCall, SessionAuthorityError>();
  #last: NotedFailure | undefined;
  #syncedAt: Instant | undefined;
  #persistentFailures = 0;
  #loggedCause: FailureCause | undefined;
  #loggedAtMs: readonly number[] = [];
  #failingSinceMs = 0;

  constructor(clock: Clock, logger: Logger | undefined) {
    this.#clock = clock;
    this.#logger = logger;
  }

  /** The last failure, even if the client has since recovered. */
  get last(): NotedFailure | undefined {
    return this.#last;
  }

  /** The time of the last successful Sync. */
  get syncedAt(): Instant | undefined {
    return this.#syncedAt;
  }

  /** The last Sync's error, if enough consecutive Syncs have failed for a persistent cause. */
  get persistent(): SessionAuthorityError | undefined {
    return this.#persistentFailures < PERSISTENT_FAILURES_MIN
      ? undefined
      : this.#currentErrors.get("sync");
  }

  /** Explains why the cache is not fresh, in words that are safe to log. */
  describe(): string {
    const error = this.#currentErrors.get("sync");
    if (error === undefined) return this.#syncedAt === undefined ? NO_RESPONSE : UNCONFIRMED;
    if (error.connectionFailure !== undefined) return `${causeOf(error)} (${error.message})`;
    return error.reason === "store-unavailable" ? NO_STORE : error.reason;
  }

  /** Records that a Sync failed, or that the stream ended. */
  recordFailure(call: FreshnessCall, error: SessionAuthorityError): void {
    const cause = causeOf(error);
    if (this.#currentErrors.size === 0) this.#failingSinceMs = this.#clock.monotonicMs();
    this.#currentErrors.set(call, error);
    this.#last = { call, cause, at: instantOf(this.#clock) };
    if (call === "sync")
      this.#persistentFailures = PERSISTENT_CAUSES.has(cause) ? this.#persistentFailures + 1 : 0;
    this.#logState();
  }

  /** Records that a Sync was answered, or that the stream opened. */
  recordSuccess(call: FreshnessCall): void {
    this.#currentErrors.delete(call);
    if (call === "sync") {
      this.#persistentFailures = 0;
      this.#syncedAt = instantOf(this.#clock);
    }
    this.#logState();
  }

  /**
   * Logs the cause if it differs from the last one logged. A Sync failure takes precedence, because
   * the lease depends on Syncs.
   */
  #logState(): void {
    const error = this.#currentErrors.get("sync") ?? this.#currentErrors.get("stream");
    const cause = error && causeOf(error);
    const failingForMs = this.#clock.monotonicMs() - this.#failingSinceMs;
    if (cause === "draining" && failingForMs < ROUTINE_DRAIN_MS) return;
    if (cause === this.#loggedCause || !this.#acquireLogSlot()) return;
    this.#loggedCause = cause;
    if (error === undefined) {
      const afterMs = Math.round(failingForMs);
      this.#logger?.info("receiving revocations from the authority again", { afterMs });
      return;
    }
    if (cause === "too-many-watchers") {
      const limit = WATCH_LIMITS.find((name) => name === error.metadata.get("limit"));
      this.#logger?.warn(
        "the authority refused the revocation stream; retrying. Until it opens, revocations " +
          "arrive only with each Sync. Raise the limit in the authority's configuration",
        { cause, ...(limit === undefined ? {} : { limit }) },
      );
      return;
    }
    // Log the message only for connection failures, which the SDK words itself. Other messages come
    // from the peer and could contain anything.
    const reason = error.connectionFailure === undefined ? {} : { why: error.message };
    this.#logger?.warn(
      "cannot receive revocations from the authority; retrying. Cached sessions are " +
        "revalidated if no Sync succeeds within the staleness bound",
      { cause, ...reason },
    );
  }

  #acquireLogSlot(): boolean {
    const nowMs = this.#clock.monotonicMs();
    this.#loggedAtMs = this.#loggedAtMs.filter((atMs) => nowMs - atMs < 60_000);
    if (this.#loggedAtMs.length >= LINES_PER_MINUTE) return false;
    this.#loggedAtMs = [...this.#loggedAtMs, nowMs];
    return true;
  }
}

/** Returns the most specific cause of a failure. */
export function causeOf(error: SessionAuthorityError): FailureCause {
  return error.connectionFailure ?? error.reason;
}
