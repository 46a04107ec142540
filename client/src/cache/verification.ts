import { ageMs, type Instant } from "../base/instant.js";
import type { Revision } from "../base/revision.js";

/** How long a client relies on a delegation key, because no event announces its removal, in ms. */
export const KEY_TRUST_MS = 60_000;

/**
 * The authority's confirmation that a delegation token is genuine and names this caller (P-150).
 * Whether its session is live is up to the session's cache entry.
 */
export interface Verification {
  readonly sessionId: string;
  readonly tokenFamily: Revision;
  readonly sentAt: Instant;
  /** The token's remaining lifetime at `sentAt`, in ms. */
  readonly validForMs: number;
}

/** Returns how much longer a verification may be used, in ms. */
export function verifiedForMs(
  { sentAt, validForMs }: Pick<Verification, "sentAt" | "validForMs">,
  now: Instant,
  staleMaxMs = 0,
): number {
  return Math.min(validForMs, KEY_TRUST_MS + staleMaxMs) - ageMs(sentAt, now);
}
