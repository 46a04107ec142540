import { ageMs, type Instant } from "../base/instant.js";
import { compareRevisions, type Revision } from "../base/revision.js";
import type { Entry } from "./entry-table.js";
import type { Lease, PartitionState } from "./partition-state.js";
import { isBelow } from "./verdict.js";

/*
 * Decides which lease applies to a cache entry, and whether the entry satisfies a caller's
 * `minRevision`. The partition leases are stored in partition-state.ts.
 */

/**
 * Returns the newer of an entry's own lease and the partition's Sync lease, if that covers the
 * entry.
 */
export function leaseOf(entry: Entry, state: PartitionState, now: Instant): Lease {
  const own: Lease = entry;
  const { lease } = state;
  if (lease === undefined || !state.covers(entry.facts.asOf)) return own;
  return ageMs(lease.sentAt, now) < ageMs(entry.sentAt, now) ? lease : own;
}

/** True if both the entry and the client's log position are at or after `minRevision`. */
export function reaches(entry: Entry, state: PartitionState, minRevision: Revision): boolean {
  const { asOf } = entry.facts;
  // Revisions of different partitions are not comparable. Miss, and let the authority reject it.
  if (asOf.partition !== minRevision.partition) return false;
  return !isBelow(asOf, minRevision) && hasApplied(state, minRevision);
}

function hasApplied(state: PartitionState, revision: Revision): boolean {
  return state.applied !== undefined && compareRevisions(state.applied, revision) >= 0;
}
