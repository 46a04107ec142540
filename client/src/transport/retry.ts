import { type Clock, sleep } from "../base/clock.ts";
import { retryAfterMsOf, SessionAuthorityError } from "../base/errors.ts";
import type { Randomness } from "../base/random.ts";
import type { Outcome } from "./owner/connection-owner.ts";
import { proxyFaultOf } from "./proxy-failure.ts";
import { displacedCalls } from "./service-error.ts";

const ATTEMPTS_MAX = 3;
/** Behind a proxy with one failing instance of two, each attempt has an even chance. */
const MIXED_ATTEMPTS_MAX = 20;
const TOKENS_MAX = 10;
const TOKENS_PER_SUCCESS = 0.1;
/** The retries of a proxy's failures have their own allowance, in case they mean overload. */
const PROXY_RETRIES_MAX = 1_000;
const PROXY_RETRIES_PER_SUCCESS = 3;
const BACKOFF_STEP_MS = 20;
/** The time in which the streams that a client gives up leave a full proxy, in ms. */
const FULL_PROXY_STEP_MS = 50;
/** If a proxy's failures last this long without a success, it has no instance left, in ms. */
const PARTIAL_OUTAGE_MS = 1_000;
/** A failure this long after the previous one begins another outage, in ms. */
const OUTAGE_GAP_MS = 5_000;
/** The longest time that a failed call waits for its channel to reach a healthy instance, in ms. */
const MOVE_WAIT_MAX_MS = 2_000;

/**
 * Limits a client's retries with gRPC's retry throttling (gRFC A6).
 *
 * The budget holds ten tokens. A failure costs one, a success refunds a tenth, and retries stop
 * while five or fewer are left. This keeps retries from tripling the load on a struggling
 * authority.
 */
export class RetryBudget {
  #tokens = TOKENS_MAX;
  #proxyRetries = PROXY_RETRIES_MAX;
  #outageSinceMs = 0;
  /** When a proxy last failed to reach an instance, if no call has succeeded since. */
  #instanceLostAtMs = Number.NEGATIVE_INFINITY;

  /** Records that a call succeeded. */
  credit(): void {
    this.#tokens = Math.min(TOKENS_MAX, this.#tokens + TOKENS_PER_SUCCESS);
    this.#proxyRetries = Math.min(
      PROXY_RETRIES_MAX,
      this.#proxyRetries + PROXY_RETRIES_PER_SUCCESS,
    );
    this.#instanceLostAtMs = Number.NEGATIVE_INFINITY;
  }

  /** Records that a proxy failed to reach an instance. Returns true if it may still have another. */
  recordInstanceLost(nowMs: number): boolean {
    if (nowMs - this.#instanceLostAtMs >= OUTAGE_GAP_MS) this.#outageSinceMs = nowMs;
    this.#instanceLostAtMs = nowMs;
    return nowMs - this.#outageSinceMs < PARTIAL_OUTAGE_MS;
  }

  /** Records a failure of a proxy. Returns true if its retry is exempt from the budget. */
  spendProxyRetry(): boolean {
    this.#proxyRetries = Math.max(0, this.#proxyRetries - 1);
    return this.#proxyRetries > 0;
  }

  /** Records that a call failed as unavailable. Returns true if it may be tried again. */
  spend(): boolean {
    this.#tokens = Math.max(0, this.#tokens - 1);
    return this.#tokens > TOKENS_MAX / 2;
  }
}

/** The owner's search for an instance that has the store, bound to one channel. */
export interface Ejection {
  suspect(): Promise<void> | undefined;
  recentOutcome(): Outcome | undefined;
}

export interface RetryContext {
  readonly clock: Clock;
  readonly randomness: Randomness;
  readonly budget: RetryBudget;
  readonly ejector: Ejection;
}

/**
 * Attempts a call up to three times within one deadline.
 *
 * Only UNAVAILABLE is retried: any other failure is final, or the call may still be running.
 * `round_robin` sends each attempt to the next authority instance. A retry delay that the authority
 * requests is honoured; if it does not fit in the deadline, the error is thrown with that delay.
 */
export async function withRetries<T>(
  context: RetryContext,
  deadlineMs: number,
  attempt: (remainingMs: number) => Promise<T>,
): Promise<T> {
  const { clock, budget } = context;
  const endsAtMs = clock.monotonicMs() + deadlineMs;
  let mayHaveApplied = false;
  for (let attempts = 1; ; attempts += 1) {
    try {
      const result = await attempt(Math.max(1, endsAtMs - clock.monotonicMs()));
      budget.credit();
      return result;
    } catch (error) {
      if (!(error instanceof SessionAuthorityError)) throw error;
      mayHaveApplied ||= error.applied === "unknown";
      if (error.reason === "timeout" && attempts > 1) {
        error.message += `; this was attempt ${attempts} within a deadline of ${Math.round(deadlineMs)} ms`;
      }
      if (!error.retryable) throw withAppliedUnknown(error, mayHaveApplied);
      const hasMoved = await awaitHealthyInstance(context, error, endsAtMs);
      const isMixed = isStoreFailure(error) && context.ejector.recentOutcome() === "mixed";
      const { attemptsMax, backoffMs } = planRetry(context, error, { attempts, hasMoved, isMixed });
      if (attempts >= attemptsMax || clock.monotonicMs() + backoffMs >= endsAtMs) {
        throw withAppliedUnknown(error, mayHaveApplied);
      }
      await sleep(clock, backoffMs, "keeps-alive");
    }
  }
}

/** The circumstances of a failed attempt. */
interface FailedAttempt {
  /** The number of attempts so far. */
  readonly attempts: number;
  /** True if the next attempt goes to another instance than the one that failed. */
  readonly hasMoved?: boolean;
  /** True if the retry costs the budget nothing, whatever the error. */
  readonly isFree?: boolean;
  /** True if the failure came through a proxy that is known to have a healthy instance too. */
  readonly isMixed?: boolean;
}

/**
 * Returns the number of attempts that a call may have after a retryable failure, which is 0 if the
 * budget is spent, and the pause before the next one.
 *
 * A retry bypasses the budget if it adds no work to a struggling instance: if a healthy instance is
 * within reach, or if the call was refused before it reached one.
 */
export function planRetry(
  { clock, randomness, budget }: RetryContext,
  error: SessionAuthorityError,
  { attempts, hasMoved = false, isFree = hasMoved, isMixed = false }: FailedAttempt,
): { readonly attemptsMax: number; readonly backoffMs: number } {
  const proxyFault = proxyFaultOf(error);
  const fault = proxyFault !== undefined && budget.spendProxyRetry() ? proxyFault : undefined;
  const jitterMs = randomness.fraction() * BACKOFF_STEP_MS;
  if (isMixed || (fault === "instance-lost" && budget.recordInstanceLost(clock.monotonicMs()))) {
    return { attemptsMax: MIXED_ATTEMPTS_MAX, backoffMs: jitterMs };
  }
  if (fault === "full") {
    return { attemptsMax: ATTEMPTS_MAX, backoffMs: (FULL_PROXY_STEP_MS + jitterMs) * attempts };
  }
  const wasNotSent = error.reason === "timeout" || displacedCalls.has(error);
  // Jobs present the tokens of a removed delegation key until they expire.
  const lacksKey = error.reason === "key-unavailable" && !error.metadata.has("key_id");
  const isAllowed =
    isFree || wasNotSent || lacksKey || error.reason === "overloaded" || budget.spend();
  return {
    attemptsMax: isAllowed ? ATTEMPTS_MAX : 0,
    backoffMs: Math.max(jitterMs * attempts, hasMoved ? 0 : retryAfterMsOf(error)),
  };
}

/** True if the authority instance could not use the store for this call. */
export function isStoreFailure({ reason }: SessionAuthorityError): boolean {
  return reason === "store-unavailable" || reason === "store-outcome-unknown";
}

/**
 * Reports a store failure to the owner, and waits for its search for up to half of the remaining
 * time. Returns true if the channel now leads to a healthy instance.
 */
export async function awaitHealthyInstance(
  { clock, ejector }: RetryContext,
  error: SessionAuthorityError,
  endsAtMs: number,
): Promise<boolean> {
  if (!isStoreFailure(error)) return false;
  const search = ejector.suspect();
  if (search !== undefined) {
    const waitMs = Math.min(MOVE_WAIT_MAX_MS, (endsAtMs - clock.monotonicMs()) / 2);
    await new Promise<void>((resolve) => {
      const timer = clock.setTimer(Math.max(0, waitMs), resolve, "keeps-alive");
      function stopWaiting(): void {
        timer.cancel();
        resolve();
      }
      search.then(stopWaiting, stopWaiting);
    });
  }
  return ejector.recentOutcome() === "moved";
}

/**
 * Sets `applied` to `unknown` if any attempt had an unknown outcome. Even if the last attempt
 * changed nothing, an earlier one may still take effect.
 */
export function withAppliedUnknown(
  error: SessionAuthorityError,
  mayHaveApplied: boolean,
): SessionAuthorityError {
  if (!mayHaveApplied || error.applied === "unknown") return error;
  const { reason, message, retryable, retryAfterMs, connectionFailure, metadata } = error;
  return new SessionAuthorityError({
    reason,
    applied: "unknown",
    message,
    retryable,
    retryAfterMs,
    connectionFailure,
    metadata,
    cause: error,
  });
}
