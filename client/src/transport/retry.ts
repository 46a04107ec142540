import { type Clock, sleep } from "../base/clock.js";
import { retryAfterMsOf, SessionAuthorityError } from "../base/errors.js";
import type { Randomness } from "../base/random.js";

const ATTEMPTS_MAX = 3;
/** Behind a proxy with one failing instance of two, each attempt has an even chance. */
const MIXED_ATTEMPTS_MAX = 20;
const TOKENS_MAX = 10;
const TOKENS_PER_SUCCESS = 0.1;
const BACKOFF_STEP_MS = 20;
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

  /** Records that a call succeeded. */
  credit(): void {
    this.#tokens = Math.min(TOKENS_MAX, this.#tokens + TOKENS_PER_SUCCESS);
  }

  /** Records that a call failed as unavailable. Returns true if it may be tried again. */
  spend(): boolean {
    this.#tokens = Math.max(0, this.#tokens - 1);
    return this.#tokens > TOKENS_MAX / 2;
  }
}

/** The part of a channel's `Ejector` that calls use. */
export interface Ejection {
  readonly hasJustMoved: boolean;
  readonly isMixed: boolean;
  suspect(): Promise<void> | undefined;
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
 *
 * Two kinds of retry bypass the budget, because they add no work to a struggling instance: after a
 * store failure if a healthy instance is within reach, and after a refused HTTP/2 stream.
 */
export async function withRetries<T>(
  context: RetryContext,
  deadlineMs: number,
  attempt: (remainingMs: number) => Promise<T>,
): Promise<T> {
  const { clock, randomness, budget } = context;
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
      const isMixed = isStoreFailure(error) && context.ejector.isMixed;
      const backoffMs = Math.max(
        randomness.fraction() * BACKOFF_STEP_MS * (isMixed ? 1 : attempts),
        hasMoved || isMixed ? 0 : retryAfterMsOf(error),
      );
      const isInTime = clock.monotonicMs() + backoffMs < endsAtMs;
      const isAllowed = hasMoved || isMixed || error.reason === "overloaded" || budget.spend();
      if (!isAllowed || attempts >= (isMixed ? MIXED_ATTEMPTS_MAX : ATTEMPTS_MAX) || !isInTime) {
        throw withAppliedUnknown(error, mayHaveApplied);
      }
      await sleep(clock, backoffMs, "keeps-alive");
    }
  }
}

/** True if the authority instance could not use the store for this call. */
export function isStoreFailure({ reason }: SessionAuthorityError): boolean {
  return reason === "store-unavailable" || reason === "store-outcome-unknown";
}

/**
 * Reports a store failure to the ejector, and waits for its search for up to half of the remaining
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
  return ejector.hasJustMoved;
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
