/*
 * Looks up a presented token's digest among a session's tokens: the current one, the previous one
 * during its grace period, and the last few retired ones.
 *
 * Retired tokens distinguish a legitimate but slow request (outcome "rotated") from a guessed token
 * (outcome "not found"). A guess changes nothing, so knowing a session id is not enough to harm the
 * session. The time of retirement distinguishes a double click from a stolen token that is used
 * much later.
 *
 * The memory store uses this code, and Redis uses `lua/lib/token_slots.lua`.
 * `test/store/contract/rules/token-slots.ts` runs the same cases against both.
 */

/** A token whose validity has ended. */
export interface RetiredToken {
  readonly digest: string;
  readonly endedAtMs: number;
}

/** The tokens of one session, as lower-case hex digests. */
export interface TokenSlots {
  readonly current: string;
  /** The previous token. It is valid before `graceEndsAtMs`, and counts as retired from then on. */
  readonly previous: { readonly digest: string; readonly graceEndsAtMs: number } | undefined;
  /** The most recently retired tokens, oldest first. rotation.ts limits their number. */
  readonly retired: readonly RetiredToken[];
}

/**
 * The status of a presented token within its session.
 *
 * - `current`: it is the session's newest token.
 * - `previous`: a PERIODIC rotation replaced it, and it stays valid for another `graceLeftMs`.
 * - `retired`: it became invalid at `endedAtMs`.
 * - `unknown`: it never belonged to this session, or is too old to be remembered.
 */
export type TokenStatus =
  | { readonly kind: "current" }
  | { readonly kind: "previous"; readonly graceLeftMs: number }
  | { readonly kind: "retired"; readonly endedAtMs: number }
  | { readonly kind: "unknown" };

/** Finds a presented digest among a session's tokens. */
export function findToken(slots: TokenSlots, digest: string, nowMs: number): TokenStatus {
  if (digest === slots.current) {
    return { kind: "current" };
  }
  if (digest === slots.previous?.digest) {
    const { graceEndsAtMs } = slots.previous;
    return nowMs < graceEndsAtMs
      ? { kind: "previous", graceLeftMs: graceEndsAtMs - nowMs }
      : { kind: "retired", endedAtMs: graceEndsAtMs };
  }
  const retired = slots.retired.findLast((token) => token.digest === digest);
  return retired === undefined
    ? { kind: "unknown" }
    : { kind: "retired", endedAtMs: retired.endedAtMs };
}
