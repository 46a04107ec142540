import { BoundedMap } from "../base/bounded-map.js";

/**
 * The order of this client's requests and of the completions of its own mutations,
 * counted in ticks. No clock is involved.
 *
 * A request that was sent before a mutation of the same session completed may
 * have been answered without it, whatever its `as_of` says: the two travelled on
 * different connections. Such an answer is not kept, and no later caller joins
 * the request.
 */
export class MutationOrder {
  #tick = 0;
  #floorTick = 0;
  readonly #completedAt: BoundedMap<string, number>;

  /** Remembers the last completion for `capacity` sessions. */
  constructor(capacity: number) {
    this.#completedAt = new BoundedMap(capacity, (tick) => {
      // A completion that is forgotten is assumed of every session.
      this.#floorTick = Math.max(this.#floorTick, tick);
    });
  }

  /** Returns the tick of a request that is sent now. */
  next(): number {
    this.#tick += 1;
    return this.#tick;
  }

  /** Notes that a mutation of one session completed. */
  completed(sessionId: string): void {
    this.#completedAt.set(sessionId, this.next());
  }

  /** Notes that a mutation completed that may concern any session. */
  completedForAll(): void {
    this.#floorTick = this.next();
  }

  /** True if a request was sent after every mutation of the session completed. */
  isAfterAll(sessionId: string, sentTick: number): boolean {
    return sentTick > this.#floorTick && sentTick > (this.#completedAt.get(sessionId) ?? 0);
  }
}
