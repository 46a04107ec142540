/*
 * Detects the reuse of a token that a rotation has replaced.
 *
 * A token that became invalid only recently is probably a double click or a delayed request. If it
 * is presented later than that, it is assumed to be stolen, and the session is revoked.
 *
 * The memory store uses this code, and Redis uses `lua/lib/token_reuse.lua`.
 * `test/store/contract/rules/token-reuse.ts` runs the same cases against both.
 */

/** How long a replaced token still counts as a late duplicate after it became invalid, in ms. */
const REUSE_TOLERANCE_MS = 30_000;

/**
 * True if a token that became invalid at `endedAtMs` is presented so late that it is assumed to be
 * stolen.
 */
export function isReuse(endedAtMs: number, nowMs: number): boolean {
  return nowMs - endedAtMs >= REUSE_TOLERANCE_MS;
}
