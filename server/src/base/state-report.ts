import { Alarm } from "./alarm.js";
import type { Clock } from "./clock.js";

/** The lines that may follow each other at once; a state that flaps has no more than these. */
const BURST = 5;

/** The time in which one more line may be told, in ms. It bounds a state that goes on flapping. */
const REFILL_MS = 15_000;

/** The time after which a trouble that stays is told again, in ms. */
const REPEAT_MS = 60_000;

/** A state as it is to be told. */
export interface ReportedState {
  /** The trouble; undefined: all is well. */
  readonly trouble: string | undefined;
  /** The time since all was well, in ms; where all is well now, the time until it was again. */
  readonly troubledMs: number;
  /** True if nothing was told before. */
  readonly isFirst: boolean;
  /** True if the state told last is the same. */
  readonly isRepeat: boolean;
  /** The changes since the last telling that were not told, because there were too many. */
  readonly changesUntold: number;
}

/**
 * Tells each change of a state once, and a trouble that stays every minute, as long as it is noted.
 *
 * At most 5 lines come at once, and after them one every 15 s. What is held back is told once
 * there is a line for it, whether or not the state is noted again: the last line is always true.
 */
export class StateReport {
  readonly #clock: Clock;
  readonly #logState: (state: ReportedState) => void;
  /** Wakes the report when there is a line for what it held back. */
  readonly #alarm: Alarm;
  /** The state noted last; null: none was yet. */
  #state: string | undefined | null = null;
  /** The state told last; null: none was yet. */
  #logged: string | undefined | null = null;
  #loggedAtMs = 0;
  #changedAtMs = 0;
  #troubledAtMs: number;
  #changesUntold = 0;
  #lines = BURST;
  #refilledAtMs: number;
  #isStopped = false;

  constructor(clock: Clock, logState: (state: ReportedState) => void) {
    this.#clock = clock;
    this.#logState = logState;
    this.#troubledAtMs = clock.monotonicMs();
    this.#refilledAtMs = this.#troubledAtMs;
    this.#alarm = new Alarm(clock, () => {
      this.#logChange();
    });
  }

  /** Notes the state as it is: the trouble, or undefined where all is well, since when. */
  note(trouble: string | undefined, sinceMs = this.#clock.monotonicMs()): void {
    if (trouble !== this.#state) {
      this.#changesUntold += 1;
      this.#changedAtMs = sinceMs;
      if (this.#state === undefined) this.#troubledAtMs = sinceMs;
      this.#state = trouble;
    }
    this.#logChange();
  }

  /** Tells nothing from now on. */
  stop(): void {
    this.#isStopped = true;
    this.#alarm.cancel();
  }

  #logChange(): void {
    const nowMs = this.#clock.monotonicMs();
    const trouble = this.#state ?? undefined;
    const isDue = trouble !== undefined && nowMs - this.#loggedAtMs >= REPEAT_MS;
    if (this.#isStopped || (this.#changesUntold === 0 && !isDue)) {
      return;
    }
    if (!this.#takeLine(nowMs)) {
      this.#alarm.set(this.#refilledAtMs + REFILL_MS);
      return;
    }
    const state = {
      trouble,
      troubledMs: (trouble === undefined ? this.#changedAtMs : nowMs) - this.#troubledAtMs,
      isFirst: this.#logged === null,
      isRepeat: trouble === this.#logged,
      changesUntold: Math.max(0, this.#changesUntold - 1),
    };
    this.#logged = trouble;
    this.#loggedAtMs = nowMs;
    this.#changesUntold = 0;
    this.#logState(state);
  }

  #takeLine(nowMs: number): boolean {
    const refills = Math.floor((nowMs - this.#refilledAtMs) / REFILL_MS);
    this.#lines = Math.min(BURST, this.#lines + refills);
    this.#refilledAtMs = this.#lines === BURST ? nowMs : this.#refilledAtMs + refills * REFILL_MS;
    if (this.#lines === 0) {
      return false;
    }
    this.#lines -= 1;
    return true;
  }
}
