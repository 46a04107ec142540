import { type Clock, sleep, systemClock, type Timer } from "../base/clock.ts";
import { Timeline } from "./timeline.ts";

/** The SDK reports its calls to a clock with this member. See client/src/test-time. */
const ON_CALL = Symbol.for("coatcheck.clock.onCall");

/** One call can cause another. The limit lets the clock advance under continuous traffic. */
const CHAINED_CALLS_MAX = 10;

/**
 * A clock that moves only when a test advances it. Pass it as the `clock` option of
 * `startTestAuthority`, `createSessionClient` and the web adapter. Connections, call deadlines and
 * retries stay in real time, so they neither hang while it stands still nor time out when it moves.
 */
export class ManualClock implements Clock {
  readonly #timeline: Timeline;
  readonly #calls = new Set<Promise<unknown>>();
  #advancing: { readonly startMs: number; readonly endMs: number } | undefined;

  /** @param wallMs The starting time in ms since the Unix epoch. The default is the present. */
  constructor(wallMs: number = systemClock.wallMs()) {
    this.#timeline = new Timeline(checkMs("wallMs", wallMs));
    Reflect.set(this, ON_CALL, (call: Promise<unknown>) => {
      const forget = (): boolean => this.#calls.delete(call);
      this.#calls.add(call);
      call.then(forget, forget);
    });
  }

  /** Returns the milliseconds since an arbitrary starting point. */
  monotonicMs(): number {
    return this.#timeline.monotonicMs();
  }

  /** Returns the milliseconds since the Unix epoch. */
  wallMs(): number {
    return this.#timeline.wallMs();
  }

  /** Calls `run` once the clock has advanced by `delayMs`. */
  setTimer(delayMs: number, run: () => void): Timer {
    const nowMs = this.monotonicMs();
    const { startMs = nowMs, endMs = nowMs } = this.#advancing ?? {};
    const delayMinMs = Math.min(nowMs - startMs, endMs - nowMs);
    // Whole milliseconds keep rounding errors out of the time.
    return this.#timeline.setTimer(Math.max(Math.ceil(delayMs), delayMinMs), run);
  }

  /**
   * Moves the clock forward. It runs the timers that become due, and waits for the SDK calls that
   * they cause. Repeating timers run at doubling intervals and at the end, so days pass quickly.
   */
  async advance(ms: number): Promise<void> {
    if (this.#advancing !== undefined) {
      throw new Error("The clock is still advancing; await each call of advance()");
    }
    const startMs = this.monotonicMs();
    const endMs = startMs + checkMs("ms", ms);
    this.#advancing = { startMs, endMs };
    try {
      do await this.#awaitCalls();
      while (this.#timeline.step(endMs));
    } finally {
      this.#advancing = undefined;
    }
  }

  async #awaitCalls(): Promise<void> {
    for (let round = 0; round < CHAINED_CALLS_MAX; round += 1) {
      await sleep(0);
      if (this.#calls.size === 0) return;
      await Promise.allSettled(this.#calls);
    }
  }
}

function checkMs(name: string, ms: number): number {
  if (Number.isFinite(ms) && ms >= 0) return ms;
  throw new RangeError(`Invalid ${name}: it must be a finite number of milliseconds, 0 or more`);
}
