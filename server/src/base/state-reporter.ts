import { Alarm } from "./alarm.ts";
import type { Clock } from "./clock.ts";

/** The number of reports that may be made in a burst before the rate limit applies. */
const BURST = 5;

/** After a burst, one more report is allowed per this interval, in ms. */
const REFILL_MS = 15_000;

/** The interval at which a continuing problem is reported again, in ms. */
const REPEAT_MS = 60_000;

/** A state that should be logged. */
export interface ReportedState {
  /** The current problem, or undefined if the state is healthy. */
  readonly problem: string | undefined;
  /**
   * The duration of the current problem in ms, or of the previous one if the state is now healthy.
   */
  readonly problemMs: number;
  /** True for the first report. */
  readonly isFirst: boolean;
  /** True if the previous report had the same state. */
  readonly isRepeat: boolean;
  /** The number of changes that the rate limit has suppressed since the previous report. */
  readonly changesUntold: number;
}

/**
 * Reports each change of a state once. A continuing problem is reported again every minute, as long
 * as `record` keeps being called.
 *
 * Reports are limited to a burst of 5 and then one every 15 s. A suppressed change is reported as
 * soon as the limit allows, even without another `record`, so the log ends with the current state.
 */
export class StateReporter {
  readonly #clock: Clock;
  readonly #logState: (state: ReportedState) => void;
  /** Fires when the rate limit allows a suppressed change to be reported. */
  readonly #alarm: Alarm;
  /** The most recently noted state, or null before the first `record`. */
  #state: string | undefined | null = null;
  /** The most recently reported state, or null before the first report. */
  #logged: string | undefined | null = null;
  #loggedAtMs = 0;
  #changedAtMs = 0;
  #problemSinceMs: number;
  #changesUntold = 0;
  #tokens = BURST;
  #refilledAtMs: number;
  #isStopped = false;

  constructor(clock: Clock, logState: (state: ReportedState) => void) {
    this.#clock = clock;
    this.#logState = logState;
    this.#problemSinceMs = clock.monotonicMs();
    this.#refilledAtMs = this.#problemSinceMs;
    this.#alarm = new Alarm(clock, () => {
      this.#logChange();
    });
  }

  /**
   * Records the current problem, or undefined if there is none. `sinceMs` is when that state began.
   */
  record(problem: string | undefined, sinceMs = this.#clock.monotonicMs()): void {
    if (problem !== this.#state) {
      this.#changesUntold += 1;
      this.#changedAtMs = sinceMs;
      if (this.#state === undefined) this.#problemSinceMs = sinceMs;
      this.#state = problem;
    }
    this.#logChange();
  }

  stop(): void {
    this.#isStopped = true;
    this.#alarm.cancel();
  }

  #logChange(): void {
    const nowMs = this.#clock.monotonicMs();
    const problem = this.#state ?? undefined;
    const isDue = problem !== undefined && nowMs - this.#loggedAtMs >= REPEAT_MS;
    if (this.#isStopped || (this.#changesUntold === 0 && !isDue)) {
      return;
    }
    if (!this.#takeToken(nowMs)) {
      this.#alarm.set(this.#refilledAtMs + REFILL_MS);
      return;
    }
    const state = {
      problem,
      problemMs: (problem === undefined ? this.#changedAtMs : nowMs) - this.#problemSinceMs,
      isFirst: this.#logged === null,
      isRepeat: problem === this.#logged,
      changesUntold: Math.max(0, this.#changesUntold - 1),
    };
    this.#logged = problem;
    this.#loggedAtMs = nowMs;
    this.#changesUntold = 0;
    this.#logState(state);
  }

  #takeToken(nowMs: number): boolean {
    const refills = Math.floor((nowMs - this.#refilledAtMs) / REFILL_MS);
    this.#tokens = Math.min(BURST, this.#tokens + refills);
    this.#refilledAtMs = this.#tokens === BURST ? nowMs : this.#refilledAtMs + refills * REFILL_MS;
    if (this.#tokens === 0) {
      return false;
    }
    this.#tokens -= 1;
    return true;
  }
}
