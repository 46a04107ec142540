import type { Instant } from "../base/instant.js";
import { leaseHolds, type PartitionState } from "../cache/partition-state.js";
import type { ValidationCache } from "../cache/validation-cache.js";

/**
 * The state of a client's cache.
 *
 * - `fresh`: the client has recently confirmed that it knows all revocations (its cache lease is
 *   valid), and serves validations from its cache.
 * - `jeopardy`: the cache lease has expired, so the client may have missed revocations. The client
 *   uses only cached sessions that are younger than the staleness bound, and validates all others
 *   with the authority. Older cached sessions become usable again once the client has received
 *   every revocation event that it missed.
 * - `cold`: the client does not yet know its position in the revocation log, and caches nothing.
 */
export type Freshness = "fresh" | "jeopardy" | "cold";

/** Returns the state of one partition at `now`. */
export function partitionFreshness(state: PartitionState, now: Instant): Freshness {
  if (state.applied === undefined) return "cold";
  const { lease } = state;
  if (lease === undefined) return "jeopardy";
  return leaseHolds(lease, now) ? "fresh" : "jeopardy";
}

/** Returns the overall state: fresh or cold if every partition is, and jeopardy otherwise. */
export function cacheFreshness(cache: ValidationCache, now: Instant): Freshness {
  if (cache.isFresh(now)) return "fresh";
  return cache.partitions.every((state) => state.applied === undefined) ? "cold" : "jeopardy";
}
