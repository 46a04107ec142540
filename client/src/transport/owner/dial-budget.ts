import type { Clock } from "../../base/clock.ts";

const WITH_ALTERNATIVES = { burst: 10, intervalMs: 4_000 };
/** If the client has met only one instance, a dial will most likely reach it again. */
const WITHOUT_ALTERNATIVES = { burst: 3, intervalMs: 8_000 };

/**
 * A token bucket for the dials that a client makes without knowing of a healthy instance (P-118).
 * Its channels share it, which prevents a reconnect storm when every instance has lost the store.
 */
export class DialBudget {
  readonly #clock: Clock;
  readonly #hasAlternatives: () => boolean;
  #tokens = 0;
  #countedAtMs = Number.NEGATIVE_INFINITY;

  constructor(clock: Clock, hasAlternatives: () => boolean) {
    this.#clock = clock;
    this.#hasAlternatives = hasAlternatives;
  }

  /**
   * Takes a token, unless only `reserved` are left. If the search has met several failing
   * instances, the store itself is probably down, and the dial takes all that it may.
   */
  take(failingInstances: number, reserved: number): boolean {
    const nowMs = this.#clock.monotonicMs();
    const limit = this.#hasAlternatives() ? WITH_ALTERNATIVES : WITHOUT_ALTERNATIVES;
    const earned = (nowMs - this.#countedAtMs) / limit.intervalMs;
    const tokens = Math.min(limit.burst, this.#tokens + earned);
    if (tokens < reserved + 1) return false;
    this.#tokens = failingInstances > 1 ? reserved : tokens - 1;
    this.#countedAtMs = nowMs;
    return true;
  }

  /** Adds tokens, because some instance has proved healthy. By default it fills the bucket. */
  refill(tokens = WITH_ALTERNATIVES.burst): void {
    this.#tokens += tokens;
  }
}
