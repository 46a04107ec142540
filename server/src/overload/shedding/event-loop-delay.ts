import type { Clock, Timer } from "../../base/clock.ts";

/*
 * Measures the delay of the event loop.
 *
 * One late timer means little: it may be a garbage collection, a large response or a suspended
 * machine. Only a persistent delay hurts callers. As in CoDel, the minimum of the last few samples
 * is used, which is high only if all of them were. The store's latency is measured the same way.
 */

const SAMPLE_MS = 100;
const SAMPLES = 5;

/** Tracks a persistent delay: the minimum of the last five samples, or 0 until there are five. */
export class SustainedDelay {
  readonly #samples: number[] = [];
  #minMs = 0;

  /** The minimum of the recent samples, in ms. */
  get minMs(): number {
    return this.#minMs;
  }

  /** Adds a sample, in ms. */
  add(delayMs: number): void {
    this.#samples.push(delayMs);
    if (this.#samples.length > SAMPLES) {
      this.#samples.shift();
    }
    // Computed here rather than in the getter, which runs on every call.
    this.#minMs = this.#samples.length < SAMPLES ? 0 : Math.min(...this.#samples);
  }
}

/** Watches how late the timers of this process run. */
export class EventLoopDelay {
  readonly #clock: Clock;
  readonly #onSample: (latenessMs: number) => void;
  readonly #lateness = new SustainedDelay();
  #timer: Timer | undefined;

  /** `onSample` is called with each sample. */
  constructor(clock: Clock, onSample: (latenessMs: number) => void) {
    this.#clock = clock;
    this.#onSample = onSample;
  }

  /** The minimum timer delay over the last half second, in ms. */
  get sustainedMs(): number {
    return this.#lateness.minMs;
  }

  start(): void {
    const dueMs = this.#clock.monotonicMs() + SAMPLE_MS;
    this.#timer = this.#clock.setTimer(SAMPLE_MS, () => {
      const latenessMs = Math.max(0, this.#clock.monotonicMs() - dueMs);
      this.#lateness.add(latenessMs);
      this.#onSample(latenessMs);
      this.start();
    });
  }

  stop(): void {
    this.#timer?.cancel();
  }
}
