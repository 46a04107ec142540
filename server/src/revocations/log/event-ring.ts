import { compareRevisions, type Revision } from "../../session/revision.js";

/** An encoded event, with the fields that filters need. */
export interface RingEntry {
  readonly revision: Revision;
  /** The time of the event, by the store's clock. */
  readonly atMs: number;
  /** Undefined if the event applies to every tenant. */
  readonly tenantId: string | undefined;
  /** The event, encoded by `WatchCodec.encodeEvent`. */
  readonly bytes: Uint8Array;
}

/**
 * The position of a revision relative to a ring buffer.
 *
 * - `before`: some later events have been evicted, or the revision is from an older generation.
 * - `inside`: all later events are in the buffer.
 * - `current`: the revision is the head.
 * - `after`: the revision is ahead of the head.
 */
type RingPosition = "before" | "inside" | "current" | "after";

/**
 * A ring buffer of one partition's newest events, all from one generation and without gaps.
 * Appending to a full buffer evicts the oldest event.
 */
export class EventRing {
  readonly #slots: (RingEntry | undefined)[];
  /** The buffer holds every event after this revision, up to the head. */
  #start: Revision;
  #head: Revision;

  constructor(capacity: number, at: Revision) {
    this.#slots = new Array<RingEntry | undefined>(capacity).fill(undefined);
    this.#start = at;
    this.#head = at;
  }

  /** The revision of the newest event, or the starting revision if the buffer is empty. */
  get head(): Revision {
    return this.#head;
  }

  get size(): number {
    return this.#head.sequence - this.#start.sequence;
  }

  /** True if `revision` is the one right after the head. */
  isNext(revision: Revision): boolean {
    return (
      revision.generation === this.#head.generation && revision.sequence === this.#head.sequence + 1
    );
  }

  /** Appends an event. Throws unless it directly follows the head. */
  append(entry: RingEntry): void {
    if (!this.isNext(entry.revision)) {
      throw new Error(
        `Cannot append event ${entry.revision.sequence} to the ring buffer of partition ` +
          `${this.#head.partition}: expected event ${this.#head.sequence + 1} of generation ` +
          `${this.#head.generation}`,
      );
    }
    this.#slots[entry.revision.sequence % this.#slots.length] = entry;
    this.#head = entry.revision;
    const oldest = this.#head.sequence - this.#slots.length;
    if (oldest > this.#start.sequence) {
      this.#start = { ...this.#start, sequence: oldest };
    }
  }

  /** Evicts the events up to the time `dueMs`. Returns true if there were any. */
  evictUpTo(dueMs: number): boolean {
    const { size } = this;
    while (this.size > 0) {
      const slot = (this.#start.sequence + 1) % this.#slots.length;
      const oldest = this.#slots[slot];
      if (oldest === undefined || oldest.atMs > dueMs) break;
      this.#slots[slot] = undefined;
      this.#start = oldest.revision;
    }
    return this.size < size;
  }

  /** Empties the buffer and restarts it at `at`. */
  restart(at: Revision): void {
    this.#slots.fill(undefined);
    this.#start = at;
    this.#head = at;
  }

  /** Returns the position of `revision` relative to the buffer. */
  locate(revision: Revision): RingPosition {
    const order = compareRevisions(revision, this.#head);
    if (order >= 0) {
      return order === 0 ? "current" : "after";
    }
    return compareRevisions(revision, this.#start) < 0 ? "before" : "inside";
  }

  /** Returns at most `limit` events after `from`, up to `through`. `from` must be in the buffer. */
  slice(from: Revision, through: Revision, limit: number): RingEntry[] {
    const last = Math.min(from.sequence + limit, through.sequence, this.#head.sequence);
    const entries: RingEntry[] = [];
    for (let sequence = from.sequence + 1; sequence <= last; sequence += 1) {
      const entry = this.#slots[sequence % this.#slots.length];
      if (entry !== undefined) {
        entries.push(entry);
      }
    }
    return entries;
  }
}
