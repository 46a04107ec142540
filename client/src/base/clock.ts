import { performance } from "node:perf_hooks";

/** The longest delay of a timer, in ms: Node runs one with a longer delay at once. */
export const TIMER_MAX_MS = 2 ** 31 - 1;

/** A pending timer. Cancelling twice, or after it ran, does nothing. */
export interface Timer {
  cancel(): void;
}

/**
 * The source of time. It is passed in, so that a test decides what time it is and
 * no test sleeps.
 */
export interface Clock {
  /** Milliseconds from an arbitrary start, never going back. */
  monotonicMs(): number;
  /** Milliseconds since the Unix epoch. It may jump. */
  wallMs(): number;
  /**
   * Runs `run` once, `delayMs` from now. A timer keeps the process alive only if
   * `keepsAlive` is given. Give it if a caller awaits a promise that the timer
   * settles: Node would otherwise exit in the middle of that `await`, in silence.
   */
  setTimer(delayMs: number, run: () => void, keepsAlive?: "keeps-alive"): Timer;
}

/** The clock of this process. */
export const systemClock: Clock = {
  monotonicMs: () => performance.now(),
  wallMs: () => Date.now(),
  setTimer: (delayMs, run, keepsAlive) => {
    const handle = setTimeout(run, delayMs);
    if (keepsAlive === undefined) handle.unref();
    return {
      cancel: () => {
        clearTimeout(handle);
      },
    };
  },
};
