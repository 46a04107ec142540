import type { Duration } from "@coatcheck/proto";

import { millisToDuration } from "../../codec/convert.js";

/*
 * Computes the time after which no cache accepts what was revoked.
 *
 * Once the store has a revocation, every validation that starts afterwards says no. A cache
 * may still say yes until its lease runs out, at most `leaseMaxMs` later by its own clock.
 * That is the largest staleness bound that was ever granted, as the revoking script read
 * it. The cache's clock and ours may each be wrong by 500 ppm.
 *
 * A primary of the store that was replaced, and cannot know it, may still serve a replica of ours
 * that is cut off with it. Until it stops, that replica hears of nothing and grants leases.
 */

/** The greatest clock-rate error of either side (ρ in docs/protocol/leases.md). */
const CLOCK_RATE_ERROR = 0.0005;

/** Returns the time after which no cache accepts what was revoked, in whole ms, rounded up. */
export function effectiveWithinMs(leaseMaxMs: number, replacedForMs: number): number {
  return Math.ceil(leaseMaxMs * (1 + 2 * CLOCK_RATE_ERROR) + replacedForMs);
}

/** Puts the time into a response. Undefined: nothing bounds it. */
export function toEffectiveWithin(ms: number): Duration | undefined {
  return ms === Infinity ? undefined : millisToDuration(Math.ceil(ms));
}
