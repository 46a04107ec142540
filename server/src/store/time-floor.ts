/*
 * Keeps a partition's time from moving backwards (R6), even if the underlying wall clock does.
 *
 * Each authority instance maintains a floor: the latest time reported by the store, plus the time
 * that has since elapsed on the instance's monotonic clock. Every script receives the floor, and
 * uses the latest of the wall clock, the stored time and the floor.
 *
 * Two rules keep the floor from pushing time ahead of real time. First, elapsed time is counted
 * from the arrival of the reply, not from the sending of the request. Otherwise the floor would be
 * ahead by the request's latency, the next reply would report that time, and the error would
 * accumulate. Second, elapsed time is reduced by 0.1 %, which exceeds normal clock drift, so an
 * instance with a fast clock does not pull the others ahead.
 */

const RATE = 1 - 1e-3;

/** A lower bound on the current time of one partition. */
export class TimeFloor {
  #reportedMs = -Infinity;
  #receivedAtMs = 0;

  /** Returns the floor at a reading of the monotonic clock, in whole ms since the Unix epoch. */
  at(monotonicMs: number): number {
    return Math.floor(this.#reportedMs + (monotonicMs - this.#receivedAtMs) * RATE);
  }

  /**
   * Raises the floor to a time that the store reported. `monotonicMs` is the time at which that
   * reply arrived.
   */
  raise(reportedMs: number, monotonicMs: number): void {
    if (reportedMs > this.at(monotonicMs)) {
      this.#reportedMs = reportedMs;
      this.#receivedAtMs = monotonicMs;
    }
  }
}
