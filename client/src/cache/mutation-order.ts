import { BoundedMap } from "../base/bounded-map.js";

/**
 * Orders this client's validation requests relative to its own completed mutations, using a counter
 * instead of a clock.
 *
 * A request that was sent before a mutation of the same session completed may not reflect that
 * mutation, whatever its `as_of` says, because the two can use different connections. Its response
 * is not cached, and later callers do not join the request.
 */
export class MutationOrder {
  #lastSequence = 0;
  #lastGlobalMutationSequence = 0;
  readonly #completedAt: BoundedMap<string, number>;

  /** Remembers the last completion for `capacity` sessions. */
  constructor(capacity: number) {
    this.#completedAt = new BoundedMap(capacity, (sequence) => {
      // After a completion is evicted, conservatively assume that it applied to every session.
      this.#lastGlobalMutationSequence = Math.max(this.#lastGlobalMutationSequence, sequence);
    });
  }

  /** Returns the sequence number of a request that is sent now. */
  nextSequence(): number {
    this.#lastSequence += 1;
    return this.#lastSequence;
  }

  recordCompletion(sessionId: string): void {
    this.#completedAt.set(sessionId, this.nextSequence());
  }

  /** Records a completed mutation that may affect any session. */
  recordCompletionForAll(): void {
    this.#lastGlobalMutationSequence = this.nextSequence();
  }

  /** True if a request was sent after every mutation of the session completed. */
  isAfterMutations(sessionId: string, sendSequence: number): boolean {
    return (
      sendSequence > this.#lastGlobalMutationSequence &&
      sendSequence > (this.#completedAt.get(sessionId) ?? 0)
    );
  }
}
