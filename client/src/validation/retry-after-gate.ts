import { BoundedMap } from "../base/bounded-map.ts";
import type { Clock } from "../base/clock.ts";
import { type FailureReason, retryAfterMsOf, SessionAuthorityError } from "../base/errors.ts";

/** The failure reasons that an immediate retry for the same token would get again. */
const THROTTLED_REASONS: ReadonlySet<FailureReason> = new Set<FailureReason>([
  "overloaded",
  "rate-limited",
]);

/** The number of paused requests to remember. Beyond that, the oldest may be retried early. */
const DELAYS_MAX = 10_000;

/** A rejected request's error, and the time at which it may be retried. */
interface RetryDelay {
  readonly untilMs: number;
  readonly error: SessionAuthorityError;
}

/**
 * Holds back validations for which the authority requested a retry delay.
 *
 * Otherwise a reloaded page, or a browser that sends an invalid token with every request, would add
 * to the load that caused the rejection. Each token has its own delay, because one token exceeding
 * its rate limit says nothing about the others.
 */
export class RetryAfterGate {
  readonly #clock: Clock;
  readonly #delays = new BoundedMap<string, RetryDelay>(DELAYS_MAX, () => undefined);

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /**
   * Starts the delay for a request if it failed with a retry delay for overload or a rate limit.
   */
  record(key: string, error: SessionAuthorityError): void {
    const pauseMs = retryAfterMsOf(error);
    if (pauseMs <= 0 || !THROTTLED_REASONS.has(error.reason)) return;
    this.#delays.set(key, { untilMs: this.#clock.monotonicMs() + pauseMs, error });
  }

  /**
   * Returns the error that still blocks a request, with the remaining delay; undefined if it may be
   * sent.
   */
  find(key: string): SessionAuthorityError | undefined {
    const delay = this.#delays.get(key);
    if (delay === undefined) return undefined;
    const retryAfterMs = delay.untilMs - this.#clock.monotonicMs();
    if (retryAfterMs <= 0) {
      this.#delays.delete(key);
      return undefined;
    }
    const { reason, message, metadata } = delay.error;
    return new SessionAuthorityError({ reason, applied: "no", message, metadata, retryAfterMs });
  }
}
