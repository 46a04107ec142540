import { ManualClock } from "./manual-clock.ts";

const STEP_MS = 5;

/**
 * A clock that steps itself by 5 ms, at most once in a turn of the event loop. It roughly follows
 * real time on an idle machine, and stands still while the process is stalled. A deadline on this
 * clock therefore allows a minimum number of turns, however busy the machine is.
 *
 * Use it if all peers run in this process, and the test cannot tell when to step a `ManualClock`.
 */
export class PacedClock extends ManualClock {
  /** Set it while the test waits for something that takes real time. */
  isPaused = false;
  readonly #interval = setInterval(() => {
    if (!this.isPaused) this.advance(STEP_MS);
  }, STEP_MS);

  close(): void {
    clearInterval(this.#interval);
  }
}
