import { type Clock, systemClock } from "../../base/clock.ts";

/** The longest time that calls wait for the pull, in ms. It covers a whole search for a witness. */
const WAIT_MAX_MS = 500;

interface PauseGateOptions {
  readonly clock: Clock;
  /** The time without any pull, successful or not, that counts as a pause, in ms. */
  readonly pauseMs: number;
  readonly requestPull: (partition: number) => void;
}

/**
 * Holds a partition's calls after a pause of this process, until the partition has been pulled.
 *
 * That pull keeps the log's generation only if another instance is a witness, or if nothing was
 * written during the pause. A call that overtook it would look like such a write. A lone instance
 * would then start a new generation, and all clients would have to refill their caches.
 */
export class PauseGate {
  readonly #options: PauseGateOptions;
  /** For each partition, the time at which its latest pull ended or its calls stopped waiting. */
  readonly #pulledAtMs: (number | undefined)[] = [];
  readonly #waits = new Map<number, Promise<void>>();
  readonly #releases = new Map<number, () => void>();

  constructor(options: PauseGateOptions) {
    this.#options = options;
  }

  /** Notes that a pull has ended, and releases the calls that waited for it. */
  recordPull(partition: number): void {
    this.#pulledAtMs[partition] = this.#options.clock.monotonicMs();
    this.#releases.get(partition)?.();
  }

  /** Returns the promise that a call must wait for, or undefined if there was no pause. */
  hold(partition: number): Promise<void> | undefined {
    const { clock, pauseMs, requestPull } = this.#options;
    if (clock.monotonicMs() - (this.#pulledAtMs[partition] ?? Infinity) <= pauseMs)
      return undefined;
    const pending = this.#waits.get(partition);
    if (pending !== undefined) return pending;
    const wait = new Promise<void>((resolve) => {
      const timer = systemClock.setTimer(WAIT_MAX_MS, () => {
        this.recordPull(partition);
      });
      this.#releases.set(partition, () => {
        timer.cancel();
        this.#releases.delete(partition);
        this.#waits.delete(partition);
        resolve();
      });
    });
    this.#waits.set(partition, wait);
    requestPull(partition);
    return wait;
  }
}
