import { compareRevisions, type Revision } from "../../session/revision.ts";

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
  #startExclusive: Revision;
  #head: Revision;

  constructor(capacity: number, startRevision: Revision) {
    this.#slots = new Array<RingEntry | undefined>(capacity).fill(undefined);
    this.#startExclusive = startRevision;
    this.#head = startRevision;
  }

  /** The revision of the newest event, or the starting revision if the buffer is empty. */
  get head(): Revision {
    return this.#head;
  }

  /** The revision after which the buffer has every event. */
  get start(): Revision {
    return this.#startExclusive;
  }

  get size(): number {
    return this.#head.sequence - this.#startExclusive.sequence;
  }

  /** True if `revision` is the one right after the head. */
  isNextRevision(revision: Revision): boolean {
    return (
      revision.generation === this.#head.generation && revision.sequence === this.#head.sequence + 1
    );
  }

  /** True if `revision` is in the head's generation, and not after the head. */
  hasReached({ generation, sequence }: Revision): boolean {
    return generation === this.#head.generation && sequence <= this.#head.sequence;
  }

  /** Appends an event. Throws unless it directly follows the head. */
  append(entry: RingEntry): void {
    if (!this.isNextRevision(entry.revision)) {
      throw new Error(
        `Cannot append event ${entry.revision.sequence} to the ring buffer of partition ` +
          `${this.#head.partition}: expected event ${this.#head.sequence + 1} of generation ` +
          `${this.#head.generation}`,
      );
    }
    this.#slots[entry.revision.sequence % this.#slots.length] = entry;
    this.#head = entry.revision;
    const lastEvictedSequence = this.#head.sequence - this.#slots.length;
    if (lastEvictedSequence > this.#startExclusive.sequence) {
      this.#startExclusive = { ...this.#startExclusive, sequence: lastEvictedSequence };
    }
  }

  /** Adds the event that directly precedes the buffer, if it fits. Ignores any other event. */
  prepend(entry: RingEntry): void {
    const { revision } = entry;
    if (this.size === this.#slots.length) return;
    if (compareRevisions(revision, this.#startExclusive) !== 0) return;
    this.#slots[revision.sequence % this.#slots.length] = entry;
    this.#startExclusive = { ...revision, sequence: revision.sequence - 1 };
  }

  /** Returns the event with this sequence number, if it is in the buffer. */
  at(sequence: number): RingEntry | undefined {
    const entry = this.#slots[sequence % this.#slots.length];
    return entry?.revision.sequence === sequence ? entry : undefined;
  }

  /** Evicts the events up to the time `maxEventTimeMs`. Returns true if there were any. */
  evictUpTo(maxEventTimeMs: number): boolean {
    const { size } = this;
    while (this.size > 0) {
      const slot = (this.#startExclusive.sequence + 1) % this.#slots.length;
      const oldestEntry = this.#slots[slot];
      if (oldestEntry === undefined || oldestEntry.atMs > maxEventTimeMs) break;
      this.#slots[slot] = undefined;
      this.#startExclusive = oldestEntry.revision;
    }
    return this.size < size;
  }

  /** Empties the buffer and restarts it at `startRevision`. */
  restart(startRevision: Revision): void {
    this.#slots.fill(undefined);
    this.#startExclusive = startRevision;
    this.#head = startRevision;
  }

  /** Returns the position of `revision` relative to the buffer. */
  locate(revision: Revision): RingPosition {
    const comparedToHead = compareRevisions(revision, this.#head);
    if (comparedToHead >= 0) {
      return comparedToHead === 0 ? "current" : "after";
    }
    return compareRevisions(revision, this.#startExclusive) < 0 ? "before" : "inside";
  }

  /** Returns at most `limit` events after `from`, up to `through`. `from` must be in the buffer. */
  slice(from: Revision, through: Revision, limit: number): RingEntry[] {
    const lastSequence = Math.min(from.sequence + limit, through.sequence, this.#head.sequence);
    const entries: RingEntry[] = [];
    for (let sequence = from.sequence + 1; sequence <= lastSequence; sequence += 1) {
      const entry = this.#slots[sequence % this.#slots.length];
      if (entry !== undefined) {
        entries.push(entry);
      }
    }
    return entries;
  }
}
