import type { Clock, Timer } from "./clock.ts";

/** A single timer that serves many deadlines. It fires at the earliest time that was set. */
export class Alarm {
  readonly #clock: Clock;
  readonly #run: () => void;
  #pending: { readonly atMs: number; readonly timer: Timer } | undefined;

  constructor(clock: Clock, run: () => void) {
    this.#clock = clock;
    this.#run = run;
  }

  /**
   * Schedules the callback for the monotonic time `atMs`, unless it is due earlier. Infinity is
   * ignored.
   */
  set(atMs: number): void {
    if (atMs === Infinity || (this.#pending !== undefined && this.#pending.atMs <= atMs)) {
      return;
    }
    this.cancel();
    const timer = this.#clock.setTimer(Math.max(0, atMs - this.#clock.monotonicMs()), () => {
      this.#pending = undefined;
      this.#run();
    });
    this.#pending = { atMs, timer };
  }

  /** Cancels the pending callback, if there is one. */
  cancel(): void {
    this.#pending?.timer.cancel();
    this.#pending = undefined;
  }
}
