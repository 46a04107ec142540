import { performance } from "node:perf_hooks";

/** The longest delay that Node's timers support, in ms. Node fires a longer timer immediately. */
export const TIMER_MAX_MS = 2 ** 31 - 1;

/** A timer that was started with {@link Clock.setTimer}. */
export interface Timer {
  /** Cancels the timer. It has no effect if the timer has already fired or been cancelled. */
  cancel(): void;
}

/** The SDK's source of time and timers. Tests can supply their own to control time. */
export interface Clock {
  /** Returns the milliseconds since an arbitrary starting point. The value never decreases. */
  monotonicMs(): number;
  /** Returns the milliseconds since the Unix epoch. The value can jump in either direction. */
  wallMs(): number;
  /**
   * Calls `run` once after `delayMs` milliseconds. The timer keeps the process alive only if
   * `keepsAlive` is passed. Pass `keepsAlive` if code awaits a promise that the timer resolves,
   * because Node could otherwise exit during that `await`.
   */
  setTimer(delayMs: number, run: () => void, keepsAlive?: "keeps-alive"): Timer;
}

/** The default {@link Clock}, based on `performance.now`, `Date.now` and `setTimeout`. */
export const systemClock: Clock = {
  monotonicMs: () => performance.now(),
  wallMs: () => Date.now(),
  setTimer: (delayMs, run, keepsAlive) => {
    const handle = setTimeout(run, delayMs);
    if (keepsAlive === undefined) handle.unref();
    return toTimer(handle);
  },
};

interface Originals {
  readonly _setTimeout?: typeof setTimeout;
  readonly _clearTimeout?: typeof clearTimeout;
}

/** Like {@link systemClock}, but its timers also fire while a test runner fakes `setTimeout`. */
export const realClock: Clock = { ...systemClock, setTimer: setRealTimer };

function setRealTimer(delayMs: number, run: () => void, keepsAlive?: "keeps-alive"): Timer {
  // Jest and Vitest use @sinonjs/fake-timers, whose fakes lead to the functions that they replace.
  const { clock } = setTimeout as { clock?: Originals };
  const { _setTimeout: set = setTimeout, _clearTimeout: clear = clearTimeout } = clock ?? {};
  const handle = set(run, delayMs);
  if (keepsAlive === undefined) handle.unref();
  return toTimer(handle, clear);
}

function toTimer(handle: NodeJS.Timeout, clear?: typeof clearTimeout): Timer {
  return {
    cancel: () => {
      // Node has a list for each delay. If its last timer is cleared while unreferenced, the empty
      // list stays in memory until the delay has passed.
      handle.ref();
      (clear ?? clearTimeout)(handle);
      // A fake `clearTimeout`, such as that of node:test, ignores a real timer.
      handle.unref();
    },
  };
}

export async function sleep(clock: Clock, ms: number, keepsAlive?: "keeps-alive"): Promise<void> {
  await new Promise<void>((resolve) => clock.setTimer(ms, resolve, keepsAlive));
}
