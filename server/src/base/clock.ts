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

/** The clock of this process. It clamps delays, because Node warns if one is negative or NaN. */
export const systemClock: Clock = {
  monotonicMs: () => performance.now(),
  wallMs: () => Date.now(),
  setTimer: (delayMs, run) => {
    const handle = setTimeout(run, delayMs > 0 ? delayMs : 0);
    handle.unref();
    return toTimer(handle);
  },
};

interface Originals {
  readonly _setTimeout?: typeof setTimeout;
  readonly _clearTimeout?: typeof clearTimeout;
}

/** Like `systemClock.setTimer`, but it also fires while a test runner fakes `setTimeout`. */
export function setRealTimer(delayMs: number, run: () => void, keepsAlive?: "keeps-alive"): Timer {
  // Jest and Vitest use @sinonjs/fake-timers, whose fakes lead to the functions that they replace.
  const { clock } = setTimeout as { clock?: Originals };
  const { _setTimeout: set = setTimeout, _clearTimeout: clear = clearTimeout } = clock ?? {};
  const handle = set(run, delayMs > 0 ? delayMs : 0);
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

/** Like `systemClock.monotonicMs`, but it also advances while a test runner fakes `performance`. */
export function realMonotonicMs(): number {
  return process.getBuiltinModule("node:perf_hooks").performance.now();
}

/**
 * Resolves after `delayMs`. Unlike the timers of a `Clock`, this keeps the process alive, which the
 * last steps of a shutdown need.
 */
export async function sleep(delayMs: number): Promise<void> {
  await new Promise<void>((resolve) => setRealTimer(delayMs, resolve, "keeps-alive"));
}

/** Waits for `work`, but no longer than until `deadlineMs` on the process's monotonic clock. */
export async function waitWithDeadline(deadlineMs: number, work: Promise<void>): Promise<void> {
  const leftMs = Math.max(0, deadlineMs - systemClock.monotonicMs());
  await new Promise<void>((resolve, reject) => {
    const timer = setRealTimer(leftMs, resolve);
    work
      .finally(() => {
        timer.cancel();
      })
      .then(resolve, reject);
  });
}

/**
 * Reads the machine's monotonic clock, in milliseconds. Unlike `Clock.monotonicMs`, it has the same
 * origin in every process on the machine, so readings from different processes can be compared.
 */
export function machineNowMs(): number {
  return Number(process.hrtime.bigint()) / 1e6;
}
