/** A pending timer. Cancelling it twice, or after it has fired, has no effect. */
export interface Timer {
  cancel(): void;
}

/**
 * A source of time and timers. Tests pass their own clock to control time instead of sleeping.
 * Timers never keep the process alive.
 */
export interface Clock {
  /** Returns the milliseconds since an arbitrary starting point. The value never decreases. */
  monotonicMs(): number;
  /**
   * Returns the milliseconds since the Unix epoch. The value jumps if the system clock is changed.
   */
  wallMs(): number;
  /** Calls `run` once after `delayMs` milliseconds. */
  setTimer(delayMs: number, run: () => void): Timer;
}

/** The clock of this process. */
export const systemClock: Clock = {
  monotonicMs: () => performance.now(),
  wallMs: () => Date.now(),
  setTimer: (delayMs, run) => {
    const handle = setTimeout(run, delayMs);
    handle.unref();
    return {
      cancel: () => {
        clearTimeout(handle);
      },
    };
  },
};
