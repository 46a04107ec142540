import { BoundedMap } from "../base/bounded-map.js";
import type { Clock } from "../base/clock.js";
import { SessionAuthorityError, type FailureReason } from "../base/errors.js";
import { retryAfterMsOf } from "../base/retry-after.js";

/** The refusals of a request that the next request about the same token would meet as well. */
const REFUSALS: ReadonlySet<FailureReason> = new Set<FailureReason>(["overloaded", "rate-limited"]);

/** The number of requests that are held. The oldest beyond it may be asked again. */
const HELD_MAX = 10_000;

/** A refused request, with the time at which it may be asked again. */
interface Held {
  readonly untilMs: number;
  readonly error: SessionAuthorityError;
}

/**
 * The requests that the authority refused and asked not to hear again for a while. Without
 * it, a page that is reloaded, or a garbage token that a browser sends with every request,
 * would add to the load that it was refused for. Each token waits by itself, because one
 * that is over its limit says nothing about the others.
 */
export class RetryAfterGate {
  readonly #clock: Clock;
  readonly #held = new BoundedMap<string, Held>(HELD_MAX, () => undefined);

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** Holds a request back, if its failure was such a refusal. */
  note(key: string, error: SessionAuthorityError): void {
    const pauseMs = retryAfterMsOf(error);
    if (pauseMs <= 0 || !REFUSALS.has(error.reason)) return;
    this.#held.set(key, { untilMs: this.#clock.monotonicMs() + pauseMs, error });
  }

  /** Finds the refusal that forbids a request now, with the time left; undefined if none does. */
  find(key: string): SessionAuthorityError | undefined {
    const held = this.#held.get(key);
    if (held === undefined) return undefined;
    const retryAfterMs = held.untilMs - this.#clock.monotonicMs();
    if (retryAfterMs <= 0) {
      this.#held.delete(key);
      return undefined;
    }
    const { reason, message, metadata } = held.error;
    return new SessionAuthorityError({ reason, applied: "no", message, metadata, retryAfterMs });
  }
}
