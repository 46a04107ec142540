import { ageMs, type Instant } from "../base/instant.js";
import { compareRevisions, laterRevision, type Revision } from "../base/revision.js";

/**
 * Permission to use the cache until `grantedMs` after the request that obtained the lease was sent.
 */
export interface Lease {
  readonly sentAt: Instant;
  /** The authority's staleness bound L, or this client's own bound if that is smaller, in ms. */
  readonly grantedMs: number;
}

/** True if a lease is valid at `now`. A lease of 0 ms is never valid. */
export function leaseHolds(lease: Lease, now: Instant): boolean {
  return lease.grantedMs > 0 && ageMs(lease.sentAt, now) <= lease.grantedMs;
}

/**
 * The client's position in one partition's log. There is none until the first reset.
 *
 * - `applied`: every event up to this revision was either applied or skipped by a reset.
 * - `resetFloor`: the revision of the last reset. An entry computed before it may have missed
 *   events, so it can use only its own lease and not the partition's.
 * - `lease`: the last Sync's proof that the client had applied all events. It is undefined from a
 *   reset until the next such Sync.
 */
type Position =
  | { readonly state: "none" }
  | {
      readonly state: "reached";
      readonly applied: Revision;
      readonly resetFloor: Revision;
      readonly lease: Lease | undefined;
    };

/**
 * The cache's state for one partition: its log position, and two bounds that apply even without a
 * position.
 *
 * - `floor`: a response computed before this revision is not cached. It is at least the revision of
 *   the last reset, and rises when a tombstone, mark or cutoff is evicted.
 * - `highestHead`: the newest head seen. An older head comes from an authority instance that is
 *   behind, and cannot renew the lease.
 */
export class PartitionState {
  #position: Position = { state: "none" };
  #floor: Revision | undefined;
  #highestHead: Revision | undefined;

  get applied(): Revision | undefined {
    return this.#position.state === "reached" ? this.#position.applied : undefined;
  }

  get lease(): Lease | undefined {
    return this.#position.state === "reached" ? this.#position.lease : undefined;
  }

  get floor(): Revision | undefined {
    return this.#floor;
  }

  /**
   * Advances the position to `through`, which must follow `applied` without a gap in the same
   * generation.
   */
  advance(through: Revision): void {
    this.#position = { ...this.#reached(), applied: through };
  }

  /**
   * Moves the position to `at`, although events in between may have been missed. Returns false and
   * changes nothing if `at` is not after `applied`. It takes O(1) and drops no entries: each stays
   * usable until its own lease expires, and is then revalidated individually.
   */
  reset(at: Revision): boolean {
    if (this.applied !== undefined && compareRevisions(at, this.applied) <= 0) return false;
    this.#position = { state: "reached", applied: at, resetFloor: at, lease: undefined };
    this.#floor = laterRevision(this.#floor, at);
    return true;
  }

  /**
   * Raises the floor, so that no response computed before `at` is cached. The floor never falls.
   */
  raiseFloor(at: Revision): void {
    this.#floor = laterRevision(this.#floor, at);
  }

  /**
   * True if no events were skipped since an entry's `asOf` revision. An entry of an older
   * generation is always before the last reset, and entries of a newer generation are never cached.
   */
  covers(asOf: Revision): boolean {
    const position = this.#position;
    return position.state === "reached" && compareRevisions(asOf, position.resetFloor) >= 0;
  }

  /**
   * Records a head. Returns false if a newer head was seen before, in which case it cannot renew a
   * lease.
   */
  recordHead(head: Revision): boolean {
    if (this.#highestHead !== undefined && compareRevisions(head, this.#highestHead) < 0) {
      return false;
    }
    this.#highestHead = head;
    return true;
  }

  /** True if everything up to `head` has been applied, in the same generation. */
  hasReached(head: Revision): boolean {
    const { applied } = this;
    return applied?.generation === head.generation && compareRevisions(applied, head) >= 0;
  }

  /** Stores a newer lease. The caller must have checked that the partition has caught up. */
  renew(lease: Lease): void {
    this.#position = { ...this.#reached(), lease };
  }

  #reached(): Extract<Position, { state: "reached" }> {
    if (this.#position.state === "reached") return this.#position;
    throw new Error(
      "Internal error: cannot advance a partition or renew its lease before its log position is known",
    );
  }
}
