import { ageMs, type Instant } from "../base/instant.js";
import type { Lease } from "../cache/partition-state.js";

/** The limits of a look at the partitions. */
interface CheckLimits {
  readonly now: Instant;
  /** The staleness bound as it is known now, in ms: a proof is missed from then on. */
  readonly boundMs: number;
  /** The time for which proofs may be missed, in ms. */
  readonly unprovenMaxMs: number;
}

/**
 * Finds the partitions of which the authority has proved nothing for too long: an event may be
 * there that nobody brought.
 */
export class UnprovenPartitions {
  /** The first look that missed a proof, by partition. A process that stood still has not looked. */
  readonly #sinceMs = new Map<number, number>();

  /** Looks at the last proof of each partition. One that is found is counted anew from now on. */
  find(
    proofs: readonly (Pick<Lease, "sentAt"> | undefined)[],
    { now, boundMs, unprovenMaxMs }: CheckLimits,
  ): ReadonlySet<number> {
    const found = new Set<number>();
    for (const [partition, proof] of proofs.entries()) {
      // After a reset every follower asks by itself, and without Sync there are no proofs.
      if (proof === undefined || ageMs(proof.sentAt, now) <= boundMs) {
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
