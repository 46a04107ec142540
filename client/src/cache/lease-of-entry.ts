import { ageMs, type Instant } from "../base/instant.js";
import { compareRevisions, type Revision } from "../base/revision.js";
import type { Entry } from "./entry-table.js";
import type { Lease, PartitionState } from "./partition-state.js";
import { isBelow } from "./verdict.js";

/*
 * Decides which lease an entry may use, and if the entry is new enough for a caller. The
 * leases themselves are renewed in partition-state.ts.
 */

/** Returns the newer lease of an entry: its own request's, or that of a Sync that covers it. */
export function leaseOf(entry: Entry, state: PartitionState, now: Instant): Lease {
  const own: Lease = entry;
  const { lease } = state;
  if (lease === undefined || !state.covers(entry.facts.asOf)) return own;
  return ageMs(lease.sentAt, now) < ageMs(entry.sentAt, now) ? lease : own;
}

/** True if the entry, and the events applied since, both reach a minimum revision. */
export function reaches(entry: Entry, state: PartitionState, minRevision: Revision): boolean {
  const { asOf } = entry.facts;
  // A revision of another partition compares with nothing here: the authority refuses it.
  if (asOf.partition !== minRevision.partition) return false;
  return !isBelow(asOf, minRevision) && hasApplied(state, minRevision);
}

function hasApplied(state: PartitionState, revision: Revision): boolean {
  return state.applied !== undefined && compareRevisions(state.applied, revision) >= 0;
}
