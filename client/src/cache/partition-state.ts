import { ageMs, type Instant } from "../base/instant.ts";
import { compareRevisions, laterRevision, type Revision } from "../base/revision.ts";

/**
 * Permission to use the cache until `leaseDurationMs` after the request for it was sent.
 */
export interface Lease {
  readonly sentAt: Instant;
  /** The authority's staleness bound L, or this client's own bound if that is smaller, in ms. */
  readonly leaseDurationMs: number;
  /** The partition's time in the Sync response that granted the lease, in ms (P-162). */
  readonly storeTimeMs?: number | undefined;
}

/** True if a lease is valid at `now`. A lease of 0 ms is never valid. */
export function leaseHolds(lease: Lease, now: Instant): boolean {
  return lease.leaseDurationMs > 0 && ageMs(lease.sentAt, now) <= lease.leaseDurationMs;
}

/**
 * The client's position in one partition's log. There is none until the first reset.
 *
 * - `appliedRevision`: every event up to this revision was either applied or skipped by a reset.
 * - `resetFloor`: the revision of the last reset. An entry computed before it may have missed
 *   events, so it can use only its own lease and not the partition's. A look-back lowers it.
 * - `lease`: the last Sync's proof that the client had applied all events. It is undefined from a
 *   reset until the next such Sync.
 */
type Position =
  | { readonly state: "none" }
  | {
      readonly state: "reached";
      readonly appliedRevision: Revision;
      readonly resetFloor: Revision;
      readonly lease: Lease | undefined;
    };

/**
 * The cache's state for one partition: its log position, and three bounds that apply even without a
 * position.
 *
 * - `minCacheableRevision` (the protocol's floor): an older response is not cached. It is at least
 *   `resetFloor`, and rises when a tombstone, change or cutoff is evicted.
 * - `minShareableRevision`: the later of that and the last change of any subject. A request cannot
 *   be shared once this has risen, because its session's subject is not known yet.
 * - `highestHead`: the newest head seen. An older head comes from an authority instance that is
 *   behind, and cannot renew the lease.
 */
export class PartitionState {
  #position: Position = { state: "none" };
  /** The latest event that no record represents. A look-back cannot lower the floor below it. */
  #lastUnrecorded: Revision | undefined;
  #lastSubjectChange: Revision | undefined;
  #highestHead: Revision | undefined;

  get appliedRevision(): Revision | undefined {
    return this.#position.state === "reached" ? this.#position.appliedRevision : undefined;
  }

  /** The latest revision that the log is known to have reached. */
  get highestKnown(): Revision | undefined {
    const head = this.#highestHead;
    return head === undefined ? this.appliedRevision : laterRevision(this.appliedRevision, head);
  }

  get lease(): Lease | undefined {
    return this.#position.state === "reached" ? this.#position.lease : undefined;
  }

  get resetFloor(): Revision | undefined {
    return this.#position.state === "reached" ? this.#position.resetFloor : undefined;
  }

  get minCacheableRevision(): Revision | undefined {
    const { resetFloor } = this;
    return resetFloor ? laterRevision(this.#lastUnrecorded, resetFloor) : this.#lastUnrecorded;
  }

  get minShareableRevision(): Revision | undefined {
    const floor = this.minCacheableRevision;
    return floor === undefined
      ? this.#lastSubjectChange
      : laterRevision(this.#lastSubjectChange, floor);
  }

  recordSubjectChange(at: Revision): void {
    this.#lastSubjectChange = laterRevision(this.#lastSubjectChange, at);
  }

  /**
   * Advances the position to `through`, which must follow `appliedRevision` without a gap in the same
   * generation.
   */
  advance(through: Revision): void {
    this.#position = { ...this.#reached(), appliedRevision: through };
  }

  /**
   * Moves the position to `at`, although events in between may have been missed. Returns false and
   * changes nothing if `at` is not after `appliedRevision`. It takes O(1) and drops no entries: each stays
   * usable until its own lease expires, and is then revalidated individually.
   */
  reset(at: Revision): boolean {
    if (this.appliedRevision !== undefined && compareRevisions(at, this.appliedRevision) <= 0)
      return false;
    this.#position = { state: "reached", appliedRevision: at, resetFloor: at, lease: undefined };
    return true;
  }

  /** Lowers the floor, once every event between `to` and it has been applied (P-173). */
  lowerResetFloor(to: Revision): void {
    this.#position = { ...this.#reached(), resetFloor: to };
  }

  /** Ensures that no response computed before `at` is ever cached. */
  raiseMinCacheableRevision(at: Revision): void {
    this.#lastUnrecorded = laterRevision(this.#lastUnrecorded, at);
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
    const { appliedRevision } = this;
    return (
      appliedRevision?.generation === head.generation &&
      compareRevisions(appliedRevision, head) >= 0
    );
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
