import { ageMs, type Instant } from "../base/instant.js";
import { compareRevisions, laterRevision, type Revision } from "../base/revision.js";

/** Permission to answer from memory: until `grantedMs` after the request that earned it was sent. */
export interface Lease {
  readonly sentAt: Instant;
  /** The staleness bound L at the time, or this client's own if that is less, in ms. */
  readonly grantedMs: number;
}

/** True if a lease allows a use at `now`. One that granted nothing never does. */
export function leaseHolds(lease: Lease, now: Instant): boolean {
  return lease.grantedMs > 0 && ageMs(lease.sentAt, now) <= lease.grantedMs;
}

/**
 * The place in the partition's log that has been reached. There is none until the
 * first reset.
 *
 * - `applied`: every event up to here has been applied or was skipped by a reset.
 * - `resetFloor`: an entry computed below it may have missed events and cannot
 *   use the lease, only what is left of its own. It is where the last reset led.
 * - `lease`: the last proof that `applied` was the whole truth; undefined from a
 *   reset until the next proof.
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
 * The cache's knowledge of one partition of the log: its position, and two bounds
 * that hold with and without one.
 *
 * - `floor`: a reply computed below it is not kept. It is at least the reset's,
 *   and rises when a tombstone, a mark or a cutoff is forgotten.
 * - `highestHead`: a head below it was read from a replica that is behind.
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

  /** Goes on to `through`, which follows `applied` without a hole in the same generation. */
  advance(through: Revision): void {
    this.#position = { ...this.#reached(), applied: through };
  }

  /**
   * Goes on at `at` although events in between may have been missed. Returns
   * false, and changes nothing, if `at` is not after `applied`. It takes O(1) and
   * drops no entry: those that are young enough stay usable by themselves, the
   * others are asked for one by one.
   */
  reset(at: Revision): boolean {
    if (this.applied !== undefined && compareRevisions(at, this.applied) <= 0) return false;
    this.#position = { state: "reached", applied: at, resetFloor: at, lease: undefined };
    this.#floor = laterRevision(this.#floor, at);
    return true;
  }

  /** Raises the floor: from now on no reply below `at` is kept. It never falls. */
  raiseFloor(at: Revision): void {
    this.#floor = laterRevision(this.#floor, at);
  }

  /**
   * True if every event since `asOf`, the place of an entry, has been applied. An entry of an older
   * generation is below the reset that led into this one, and of a newer one there is none.
   */
  covers(asOf: Revision): boolean {
    const position = this.#position;
    return position.state === "reached" && compareRevisions(asOf, position.resetFloor) >= 0;
  }

  /** Notes a head. Returns true if it may prove anything: none seen before lies above it. */
  noteHead(head: Revision): boolean {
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

  /** Takes a newer lease. The caller has established that it was earned. */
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
