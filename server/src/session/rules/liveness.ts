import type { SessionEnd } from "../outcome.ts";
import type { SessionPolicy } from "../policy.ts";

/*
 * Computes a session's deadlines, and decides when activity is written to extend the idle deadline.
 *
 * The memory store uses this code, and Redis uses `lua/lib/liveness.lua`.
 * `test/store/contract/rules/liveness.ts` runs the same cases against both.
 */

/** The fields of a session that determine its deadlines. */
export interface Lifetime {
  readonly lastSeenAtMs: number;
  /** The idle timeout in ms, or 0 if there is none. */
  readonly idleTimeoutMs: number;
  /**
   * The absolute deadline is set at creation. Neither activity nor a rotation extends it (S-07).
   */
  readonly absoluteDeadlineMs: number;
}

type TouchedLifetime = Lifetime & Pick<SessionPolicy, "touchIntervalMs">;

/** The kind of an expiry, with its time in `end.atMs`. */
interface Expiry {
  readonly outcome: "expired-absolute" | "expired-idle";
  readonly end: SessionEnd;
}

/** Returns the idle timeout of a session or policy in ms, or Infinity if it has none. */
export function idleLimitMs({ idleTimeoutMs }: Pick<Lifetime, "idleTimeoutMs">): number {
  return idleTimeoutMs === 0 ? Number.POSITIVE_INFINITY : idleTimeoutMs;
}

/**
 * Returns the time at which the session expires through inactivity, or Infinity if it has no idle
 * timeout.
 */
export function idleDeadlineMs(lifetime: Lifetime): number {
  return lifetime.idleTimeoutMs === 0
    ? Number.POSITIVE_INFINITY
    : lifetime.lastSeenAtMs + lifetime.idleTimeoutMs;
}

/** Returns the time at which the session expires if there is no further activity. */
export function nextDeadlineMs(lifetime: Lifetime): number {
  return Math.min(idleDeadlineMs(lifetime), lifetime.absoluteDeadlineMs);
}

/**
 * Returns the session's expiry, or undefined if neither deadline has been reached. A session is
 * already expired exactly at its deadline. If both have passed, the absolute expiry is reported,
 * because it rules out recovery and an idle expiry does not.
 */
export function findExpiry(lifetime: Lifetime, nowMs: number): Expiry | undefined {
  if (nowMs >= lifetime.absoluteDeadlineMs) {
    return { outcome: "expired-absolute", end: expiredAt(lifetime.absoluteDeadlineMs) };
  }
  const idleAtMs = idleDeadlineMs(lifetime);
  return nowMs >= idleAtMs ? { outcome: "expired-idle", end: expiredAt(idleAtMs) } : undefined;
}

/**
 * True if activity at `usedAtMs` should be written. Writes are at least one touch interval apart,
 * or a quarter of the idle timeout if that is shorter. A session may therefore expire up to one
 * interval early, but never late (S-17).
 */
export function isTouchDue(lifetime: TouchedLifetime, usedAtMs: number): boolean {
  const elapsedMs = usedAtMs - lifetime.lastSeenAtMs;
  return elapsedMs > 0 && elapsedMs >= touchIntervalOf(lifetime);
}

/** Returns the minimum time between two written touches, in ms. */
export function touchIntervalOf(lifetime: TouchedLifetime): number {
  return Math.min(lifetime.touchIntervalMs, idleLimitMs(lifetime) / 4);
}

function expiredAt(atMs: number): SessionEnd {
  return { reason: "unspecified", atMs, initiatingEntity: "unspecified", reasonUser: "" };
}
