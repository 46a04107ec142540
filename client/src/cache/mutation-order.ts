import { BoundedMap } from "../base/bounded-map.js";

/**
 * Orders this client's validation requests relative to its own completed mutations, using a counter
 * (ticks) instead of a clock.
 *
 * A request that was sent before a mutation of the same session completed may not reflect that
 * mutation, whatever its `as_of` says, because the two can use different connections. Its response
 * is not cached, and later callers do not join the request.
 */
export class MutationOrder {
  #tick = 0;
  #floorTick = 0;
  readonly #completedAt: BoundedMap<string, number>;

  /** Remembers the last completion for `capacity` sessions. */
  constructor(capacity: number) {
    this.#completedAt = new BoundedMap(capacity, (tick) => {
      // After a completion is evicted, conservatively assume that it applied to every session.
      this.#floorTick = Math.max(this.#floorTick, tick);
    });
  }

  /** Returns the tick of a request that is sent now. */
  nextTick(): number {
    this.#tick += 1;
    return this.#tick;
  }

  recordCompletion(sessionId: string): void {
    this.#completedAt.set(sessionId, this.nextTick());
  }

  /** Records a completed mutation that may affect any session. */
  recordCompletionForAll(): void {
    this.#floorTick = this.nextTick();
  }

  /** True if a request was sent after every mutation of the session completed. */
  isAfterMutations(sessionId: string, sendOrder: number): boolean {
    return sendOrder > this.#floorTick && sendOrder > (this.#completedAt.get(sessionId) ?? 0);
  }
}
