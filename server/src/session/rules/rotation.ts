import type { RotationTrigger } from "../outcome.ts";
import { isReuse } from "./token-reuse.ts";
import type { RetiredToken, TokenSlots, TokenStatus } from "./token-slots.ts";

/*
 * Decides what a rotation does, based on the presented token and the trigger, and computes the
 * session's tokens afterwards.
 *
 * There are two conflicting needs. A browser with three tabs may rotate three times at once, and
 * must not be logged out. So a PERIODIC rotation keeps the old token valid for a grace period, and
 * gives every tab the same new token. A login, however, must invalidate any token that an attacker
 * could have planted or observed. So every other trigger creates a fresh token, immediately
 * invalidates all others, and returns the new token again only to an idempotent retry. Giving a
 * LOGIN the token from an earlier PERIODIC rotation would allow session fixation.
 *
 * The memory store uses this code, and Redis uses `lua/lib/rotation.lua`.
 * `test/store/contract/rules/rotation.ts` runs the same cases against both.
 */

/**
 * The number of tokens remembered after their validity ended. Four are enough for a
 * session that rotates several times within the lifetime of one slow request; more
 * would only make every record larger.
 */
const RETIRED_TOKENS_MAX = 4;

/**
 * The effect of a rotation on a live session.
 *
 * - `install-with-grace`: the new token becomes current, and the presented token stays valid for
 *   the grace period.
 * - `hand-out`: nothing changes, and the token from the previous rotation is returned.
 * - `install-at-once`: the new token becomes current, and all other tokens become invalid.
 * - `late-duplicate`: nothing changes, and the outcome is "rotated".
 * - `reuse`: the session is revoked.
 * - `unknown-token`: nothing changes, and the outcome is "not found".
 */
export type RotationDecision =
  | "install-with-grace"
  | "hand-out"
  | "install-at-once"
  | "late-duplicate"
  | "reuse"
  | "unknown-token";

/** Decides the effect of a rotation on a live session. */
export function decideRotation(
  tokenStatus: TokenStatus,
  trigger: RotationTrigger,
  nowMs: number,
): RotationDecision {
  switch (tokenStatus.kind) {
    case "unknown":
      return "unknown-token";
    case "retired":
      return isReuse(tokenStatus.endedAtMs, nowMs) ? "reuse" : "late-duplicate";
    case "current":
      return trigger === "periodic" ? "install-with-grace" : "install-at-once";
    case "previous":
      return trigger === "periodic" ? "hand-out" : "install-at-once";
  }
}

/** Installs a new token and keeps the current one valid for `graceMs`. */
export function rotateWithGrace(
  slots: TokenSlots,
  successor: string,
  { nowMs, graceMs }: { readonly nowMs: number; readonly graceMs: number },
): TokenSlots {
  return {
    current: successor,
    previous: { digest: slots.current, graceEndsAtMs: nowMs + graceMs },
    retired: retire(slots, retirePrevious(slots, nowMs)),
  };
}

/** Installs a new token and immediately invalidates the current one and any in its grace period. */
export function rotateImmediately(slots: TokenSlots, successor: string, nowMs: number): TokenSlots {
  const current = { digest: slots.current, endedAtMs: nowMs };
  return {
    current: successor,
    previous: undefined,
    retired: retire(slots, [...retirePrevious(slots, nowMs), current]),
  };
}

function retirePrevious({ previous }: TokenSlots, nowMs: number): readonly RetiredToken[] {
  return previous === undefined
    ? []
    : [{ digest: previous.digest, endedAtMs: Math.min(previous.graceEndsAtMs, nowMs) }];
}

function retire(slots: TokenSlots, ended: readonly RetiredToken[]): readonly RetiredToken[] {
  return [...slots.retired, ...ended].slice(-RETIRED_TOKENS_MAX);
}
