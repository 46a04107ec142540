import type { Clock } from "../../base/clock.ts";

/*
 * Shares the event loop between the watch streams and all other work (P-97).
 *
 * A new event wakes every stream. If a thousand streams wrote in one turn of the event loop, no
 * bytes would be sent until the last had written, and Syncs and validations would wait just as
 * long. So only some streams run in each turn, and the others queue. A stream builds its message
 * when it leaves the queue, so the message includes all events up to then. This is the only
 * coalescing; no timer delays a message.
 */

/** All streams are served within this many turns of the event loop, however many there are. */
const ROUND_TURNS_MAX = 16;

/** Streams served per ms that the last turn took, so that a flood of calls cannot starve them. */
const STREAMS_PER_MS = 4;

/** Lets a limited number of streams run in each turn of the event loop, in FIFO order. */
export class StreamPacer {
  readonly #clock: Clock;
  readonly #perTurnMin: number;
  readonly #countStreams: () => number;
  /** At most one entry for each stream. */
  readonly #waiting: (() => void)[] = [];
  #admitted = 0;
  #turnAtMs = 0;

  /** @param perTurnMin the lower bound on the number of streams that may run in one turn. */
  constructor(clock: Clock, perTurnMin: number, countStreams: () => number) {
    this.#clock = clock;
    this.#perTurnMin = perTurnMin;
    this.#countStreams = countStreams;
  }

  /** Returns undefined if the stream may run now, or a promise that resolves when it may. */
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
    const credit = (this.#clock.monotonicMs() - this.#turnAtMs) * STREAMS_PER_MS;
    for (const resume of this.#waiting.splice(0, Math.max(this.#perTurn(), credit))) {
      this.#count();
      resume();
    }
  };
}
