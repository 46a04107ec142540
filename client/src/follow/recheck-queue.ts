import type { Clock } from "../base/clock.ts";
import { endOfTurn } from "../base/end-of-turn.ts";

/** A FIFO queue that limits the number of checks in flight. */
export class RecheckQueue<Item> {
  readonly #clock: Clock;
  readonly #check: (item: Item, waitedMs: number) => Promise<void>;
  /** When each item was queued, on the monotonic clock. */
  readonly #waiting = new Map<Item, number>();
  /** The position of the oldest item. A new iterator would skip all deleted slots again. */
  #oldest: Iterator<[Item, number], undefined> | undefined;
  #freeCount: number;

  /** `check` must not reject. */
  constructor(
    clock: Clock,
    inFlightMax: number,
    check: (item: Item, waitedMs: number) => Promise<void>,
  ) {
    this.#clock = clock;
    this.#freeCount = inFlightMax;
    this.#check = check;
  }

  /** Checks an item now or in its turn. An item that is already queued keeps its position. */
  add(item: Item): void {
    if (this.#waiting.has(item)) return;
    this.#waiting.set(item, this.#clock.monotonicMs());
    // oxlint-disable-next-line typescript/no-floating-promises -- `check` does not reject
    if (this.#freeCount > 0) this.#work();
  }

  delete(item: Item): void {
    this.#waiting.delete(item);
    // An idle iterator would retain every table that the map has replaced.
    if (this.#waiting.size === 0) this.#oldest = undefined;
  }

  async #work(): Promise<void> {
    this.#freeCount -= 1;
    while (this.#waiting.size > 0) {
      const entry = (this.#oldest ??= this.#waiting.entries()).next().value;
      if (entry === undefined) break;
      const [item, queuedAtMs] = entry;
      this.delete(item);
      await this.#check(item, this.#clock.monotonicMs() - queuedAtMs);
      // A long run of cache hits or immediate failures would otherwise block the event loop.
      await endOfTurn();
    }
    this.#freeCount += 1;
  }
}
