import type { Clock } from "../../base/clock.js";

/*
 * Shares the event loop between the streams of a replica and everything else (P-97).
 *
 * News wakes every stream. If a thousand wrote in one turn of the loop, no byte would leave before
 * the last had written, and Syncs and validations would wait as long. So some go on in each turn,
 * and the others queue. A stream chooses its message when it leaves the queue, so that the message
 * has all news up to then. This is all the coalescing there is: nothing waits for a clock.
 */

/** The turns of the event loop within which all streams are served, however many there are. */
const ROUND_TURNS_MAX = 16;

/** The streams that go on for each ms that the last turn took: a flood of calls starves none. */
const STREAMS_PER_MS = 4;

/** Lets a share of the streams go on in each turn of the event loop, in the order of their asking. */
export class StreamPacer {
  readonly #clock: Clock;
  readonly #perTurnMin: number;
  readonly #countStreams: () => number;
  /** At most one entry for each stream. */
  readonly #waiting: (() => void)[] = [];
  #admitted = 0;
  #turnAtMs = 0;

  /** @param perTurnMin the streams that may go on in one turn, however few there are in all. */
  constructor(clock: Clock, perTurnMin: number, countStreams: () => number) {
    this.#clock = clock;
    this.#perTurnMin = perTurnMin;
    this.#countStreams = countStreams;
  }

  /** Returns undefined where a stream may go on at once, else the promise of its turn. */
  admit(): Promise<void> | undefined {
    if (this.#waiting.length === 0 && this.#admitted < this.#perTurn()) {
      this.#count();
      return undefined;
    }
    return new Promise((resolve) => this.#waiting.push(resolve));
  }

  #perTurn(): number {
    return Math.max(this.#perTurnMin, Math.ceil(this.#countStreams() / ROUND_TURNS_MAX));
  }

  #count(): void {
    if (this.#admitted === 0) {
      this.#turnAtMs = this.#clock.monotonicMs();
      setImmediate(this.#nextTurn);
    }
    this.#admitted += 1;
  }

  readonly #nextTurn = (): void => {
    this.#admitted = 0;
    const earned = (this.#clock.monotonicMs() - this.#turnAtMs) * STREAMS_PER_MS;
    for (const resume of this.#waiting.splice(0, Math.max(this.#perTurn(), earned))) {
      this.#count();
      resume();
    }
  };
}
