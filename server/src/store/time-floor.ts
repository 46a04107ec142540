/*
 * The time of a partition never goes back (R6), whatever becomes of the machine's clock
 * that it is read from.
 *
 * Each replica carries a floor: the latest time that an answer told it, and what its own
 * monotonic clock counted since. Every script takes the floor along and uses the latest
 * of the machine's clock, the stored time and the floor.
 *
 * Two rules keep floors from driving time ahead of the world. A time is dated at its
 * receipt and never at the sending of its request: dated earlier, the floor would be
 * ahead by the way there, the next answer would tell that, and each call would add its
 * own. And a thousandth is taken off what was counted: no crystal is off by as much, so
 * a replica whose clock runs fast does not pull the others along.
 */

const RATE = 1 - 1e-3;

/** The earliest that the time of one partition can be. */
export class TimeFloor {
  #reportedMs = -Infinity;
  #receivedAtMs = 0;

  /** Returns the floor at a reading of the monotonic clock, in whole ms since the Unix epoch. */
  at(monotonicMs: number): number {
    return Math.floor(this.#reportedMs + (monotonicMs - this.#receivedAtMs) * RATE);
  }

  /** Takes in a time that was told, at the reading of the monotonic clock when it arrived. */
  raise(reportedMs: number, monotonicMs: number): void {
    if (reportedMs > this.at(monotonicMs)) {
      this.#reportedMs = reportedMs;
      this.#receivedAtMs = monotonicMs;
    }
  }
}
