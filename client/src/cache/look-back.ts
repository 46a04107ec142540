import type { RevocationEvent, SyncReply } from "../base/event.ts";
import { compareRevisions, type Revision, type RevisionRange } from "../base/revision.ts";
import type { PartitionState } from "./partition-state.ts";

/**
 * The number of Sync responses after which the look-back ends. A complete one needs about 18, and
 * up to twice as many at an instance that must first read the events.
 */
const SYNCS_MAX = 50;

/** Receives the events of the log. */
export interface EventSink {
  /** Applies an event, and returns true if it was new. */
  apply(event: RevocationEvent): boolean;
  /** True if an old event can be recorded without crowding out newer ones. */
  hasSpareCapacity(): boolean;
}

/**
 * Lowers a new client's floors by reading the log backwards (P-173). The first position is the
 * head, and that floor would exclude the signed sessions that are already in use.
 *
 * It changes neither a position nor a lease, so a look-back that fails costs only cache misses.
 */
export class LookBack {
  readonly #partitions: readonly PartitionState[];
  readonly #sink: EventSink;
  /**
   * The floors that cannot fall further. A reset replaces its partition's floor, and so resumes the
   * look-back. That is common at the start, when the stream and the first Sync see different heads.
   */
  readonly #finalFloors = new WeakSet<Revision>();
  #syncsLeft = SYNCS_MAX;

  constructor(partitions: readonly PartitionState[], sink: EventSink) {
    this.#partitions = partitions;
    this.#sink = sink;
  }

  /** Returns the floors to read back from; undefined if there is nothing to ask for. */
  floors(): readonly Revision[] | undefined {
    if (this.#syncsLeft === 0) return undefined;
    const unfinished = this.#partitions.filter(
      ({ resetFloor }) => resetFloor === undefined || !this.#finalFloors.has(resetFloor),
    );
    if (unfinished.length === 0) return undefined;
    return unfinished.flatMap(({ resetFloor }) => resetFloor ?? []);
  }

  /** Applies the past events of a Sync response. Returns true if it is worth asking again soon. */
  apply({ past, storeTimeMs }: SyncReply): boolean {
    if (this.#syncsLeft === 0) return false;
    // Only a caller that has keys for signed sessions receives the store's time.
    this.#syncsLeft = storeTimeMs === undefined ? 0 : this.#syncsLeft - 1;
    const results = past?.ranges.map((range) => this.#applyRange(range, past.events));
    return results?.includes(true) === true && this.#syncsLeft > 0;
  }

  /** Returns true if the range has lowered its partition's floor to its start. */
  #applyRange(range: RevisionRange, events: readonly RevocationEvent[]): boolean {
    const { fromExclusive, through } = range;
    const state = this.#partitions[through.partition];
    const floor = state?.resetFloor;
    if (state === undefined || floor === undefined) return false;
    const isSameGeneration =
      through.generation === floor.generation && fromExclusive.generation === floor.generation;
    if (!isSameGeneration || through.sequence < floor.sequence) return false;
    if (fromExclusive.sequence >= floor.sequence) {
      this.#finalFloors.add(floor);
      return false;
    }
    const missed = events.filter(
      ({ revision }) =>
        revision.partition === floor.partition &&
        compareRevisions(revision, fromExclusive) > 0 &&
        compareRevisions(revision, floor) <= 0,
    );
    for (const event of missed.toReversed()) {
      if (!this.#sink.hasSpareCapacity()) {
        state.lowerResetFloor(event.revision);
        this.#finalFloors.add(event.revision);
        return false;
      }
      this.#sink.apply(event);
    }
    state.lowerResetFloor(fromExclusive);
    return true;
  }
}
