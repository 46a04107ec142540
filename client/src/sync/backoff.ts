import type { Randomness } from "../base/random.ts";

const DELAY_MIN_MS = 50;
const DELAY_MAX_MS = 2_000;

/** How long a stream must stay open before the reconnect backoff is reset, in ms. */
export const STABLE_STREAM_MS = 2_000;

/**
 * Exponential backoff with a limit that doubles from 50 ms to 2 s. Each delay is a random fraction
 * of the limit (full jitter), because a failure usually disconnects many clients at once.
 */
export class Backoff {
  #attempts = 0;
  readonly #randomness: Randomness;

  constructor(randomness: Randomness) {
    this.#randomness = randomness;
  }

  nextMs(): number {
    const boundMs = Math.min(DELAY_MAX_MS, DELAY_MIN_MS * 2 ** this.#attempts);
    // Stop counting at 6, because 2^6 × 50 ms already exceeds the maximum delay.
    this.#attempts = Math.min(this.#attempts + 1, 6);
    return this.#randomness.fraction() * boundMs;
  }

  reset(): void {
    this.#attempts = 0;
  }
}

/**
 * Returns the delay before resynchronizing from scratch, in ms. Without it, two deployments behind
 * one DNS name would make the client start over in a tight loop.
 */
export function startOverPauseMs(randomness: Randomness): number {
  return DELAY_MAX_MS * (0.5 + randomness.fraction() / 2);
}
