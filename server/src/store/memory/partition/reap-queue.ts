interface QueueEntry {
  readonly sessionId: string;
  readonly atMs: number;
}

/**
 * A priority queue of session ids, ordered by the time at which the reaper next checks them. Ties
 * are ordered by id, as in Redis. It is a binary heap, because sessions do not end in the order in
 * which they are added. It tracks each id's heap index, so that rescheduling an id replaces its
 * entry.
 */
export class ReapQueue {
  readonly #heap: QueueEntry[] = [];
  readonly #indexOf = new Map<string, number>();

  /**
   * The number of scheduled ids.
   *
   * @internal Tests use it to check that the queue leaks no entries.
   */
  get size(): number {
    return this.#heap.length;
  }

  /** The earliest scheduled time, or Infinity if the queue is empty. */
  get firstAtMs(): number {
    return this.#heap[0]?.atMs ?? Infinity;
  }

  /** Schedules an id for `atMs`, replacing any time that it was scheduled for. */
  set(sessionId: string, atMs: number): void {
    this.delete(sessionId);
    this.#setAt({ sessionId, atMs }, this.#heap.length);
    this.#rise(this.#heap.length - 1);
  }

  /** Removes an id. Does nothing if the id is not in the queue. */
  delete(sessionId: string): void {
    const index = this.#indexOf.get(sessionId);
    if (index === undefined) {
      return;
    }
    this.#indexOf.delete(sessionId);
    const last = this.#heap.pop();
    if (last !== undefined && index < this.#heap.length) {
      this.#setAt(last, index);
      this.#rise(index);
      this.#sink(index);
    }
  }

  /** Returns the earliest id that is due at `nowMs`, or undefined if none is due. */
  firstDue(nowMs: number): string | undefined {
    const first = this.#heap[0];
    return first !== undefined && first.atMs <= nowMs ? first.sessionId : undefined;
  }

  #setAt(entry: QueueEntry, index: number): void {
    this.#heap[index] = entry;
    this.#indexOf.set(entry.sessionId, index);
  }

  #rise(from: number): void {
    let index = from;
    while (index > 0 && this.#swapIfEarlier(index, (index - 1) >>> 1)) {
      index = (index - 1) >>> 1;
    }
  }

  #sink(from: number): void {
    let index = from;
    for (;;) {
      const left = 2 * index + 1;
      const child = this.#isEarlier(left + 1, left) ? left + 1 : left;
      if (!this.#swapIfEarlier(child, index)) {
        return;
      }
      index = child;
    }
  }

  #swapIfEarlier(child: number, parent: number): boolean {
    const [below, above] = [this.#heap[child], this.#heap[parent]];
    if (below === undefined || above === undefined || !this.#isEarlier(child, parent)) {
      return false;
    }
    this.#setAt(below, parent);
    this.#setAt(above, child);
    return true;
  }

  #isEarlier(a: number, b: number): boolean {
    const [first, second] = [this.#heap[a], this.#heap[b]];
    if (first === undefined || second === undefined) return false;
    return first.atMs === second.atMs
      ? first.sessionId < second.sessionId
      : first.atMs < second.atMs;
  }
}
