import type { Duration } from "@coatcheck/proto";

import { millisToDuration } from "../../session/codec/convert.js";

/*
 * Computes how long a cache may still accept a revoked session.
 *
 * Once the store has a revocation, every validation that reaches the store rejects the session. A
 * cache may still accept it until its lease expires, at most `leaseMaxMs` later by the cache's
 * clock. That value is the largest staleness bound ever granted, as read by the revoking script.
 * The cache's clock and the authority's may each drift by 500 ppm.
 *
 * After a failover, the old Redis primary may not know that it was replaced, and may still serve an
 * authority instance on its side of a network partition. Until the old primary stops, that instance
 * sees no new revocations and keeps granting leases. `replacedForMs` accounts for this.
 */

/** The greatest clock-rate error of either side (ρ in docs/guarantees.md). */
const CLOCK_RATE_ERROR = 0.0005;

/** Returns how long a cache may still accept a revoked session, rounded up to whole ms. */
export function effectiveWithinMs(leaseMaxMs: number, replacedForMs: number): number {
  return Math.ceil(leaseMaxMs * (1 + 2 * CLOCK_RATE_ERROR) + replacedForMs);
}

/** Converts the time for a response. Returns undefined if the time is unbounded. */
export function toEffectiveWithin(ms: number): Duration | undefined {
  return ms === Infinity ? undefined : millisToDuration(Math.ceil(ms));
}
