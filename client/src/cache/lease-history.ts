import { ageMs, type Instant } from "../base/instant.ts";
import { compareRevisions, type Revision } from "../base/revision.ts";
import type { PartitionState } from "./partition-state.ts";

/** The number of resets per partition that an entry's last confirmation outlives. */
const RESETS_MAX = 8;

/** The last Sync that confirmed the entries at or after `floor`. */
interface Confirmation {
  readonly floor: Revision;
  readonly sentAt: Instant;
}

/**
 * Remembers the leases that resets have voided. A failover ends with a reset, after which an entry
 * would otherwise count as unconfirmed since it was fetched, which can be hours ago. The history
 * only dates stale results, and never makes a result valid.
 */
export class LeaseHistory {
  readonly #byPartition = new Map<number, readonly Confirmation[]>();

  /** Records the current lease of each partition. */
  record(partitions: readonly PartitionState[]): void {
    for (const { resetFloor: floor, lease } of partitions) {
      if (floor === undefined || lease === undefined) continue;
      const known = this.#byPartition.get(floor.partition) ?? [];
      const earlier = known.filter((each) => each.floor !== floor).slice(-RESETS_MAX);
      this.#byPartition.set(floor.partition, [...earlier, { floor, sentAt: lease.sentAt }]);
    }
  }

  /** Returns the time since a Sync last covered an entry of this revision; Infinity if none has. */
  ageMsOf(asOf: Revision, now: Instant): number {
    const known = this.#byPartition.get(asOf.partition);
    const last = known?.findLast(({ floor }) => compareRevisions(asOf, floor) >= 0);
    return last === undefined ? Infinity : ageMs(last.sentAt, now);
  }
}
