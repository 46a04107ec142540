import { ageMs, type Instant } from "../base/instant.ts";
import type { Lease } from "../cache/partition-state.ts";

interface CheckLimits {
  readonly now: Instant;
  /** The current staleness bound, in ms. An older lease counts as expired. */
  readonly boundMs: number;
  /** How long a lease may stay expired, in ms. */
  readonly unprovenMaxMs: number;
}

/**
 * Finds the partitions whose lease has been expired for too long, and which may therefore have
 * revocations that this client has not received.
 */
export class UnprovenPartitions {
  /**
   * For each partition, when a check first found its lease expired. Counting from a check excludes
   * earlier time in which the process was paused.
   */
  readonly #sinceMs = new Map<number, number>();

  /** Returns the partitions that have been unconfirmed for too long, and restarts their count. */
  find(
    leases: readonly (Pick<Lease, "sentAt"> | undefined)[],
    { now, boundMs, unprovenMaxMs }: CheckLimits,
  ): ReadonlySet<number> {
    const found = new Set<number>();
    for (const [partition, lease] of leases.entries()) {
      // Skip a partition without a lease: after a reset, or without Syncs, followers recheck by
      // themselves.
      if (lease === undefined || ageMs(lease.sentAt, now) <= boundMs) {
        this.#sinceMs.delete(partition);
        continue;
      }
      const sinceMs = this.#sinceMs.get(partition) ?? now.monotonicMs;
      this.#sinceMs.set(partition, sinceMs);
      if (now.monotonicMs - sinceMs < unprovenMaxMs) continue;
      found.add(partition);
      this.#sinceMs.delete(partition);
    }
    return found;
  }
}
