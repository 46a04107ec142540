import { ageMs, type Instant, instantBefore } from "../base/instant.ts";
import type { ValidationReply } from "../base/session.ts";
import type { Lease } from "./partition-state.ts";
import type { FillRefusal } from "./verdict.ts";

/** A signed session whose signature is genuine and names the presented token (P-163). */
export interface OpenedSession {
  /** Its durations count from `storeTimeMs`. */
  readonly reply: ValidationReply;
  /** The time of the session's partition when the authority read the session, in ms. */
  readonly storeTimeMs: number;
}

/** The reason why a genuine signed session filled no entry. */
export type SignedRefusal =
  | FillRefusal
  | "malformed"
  | "no-lease"
  | "expired"
  | "revoked"
  | "rejected";

/**
 * Returns the earliest time at which a session can have been signed (P-165), or undefined if the
 * lease's Sync reported no time. The store's clock showed `lease.storeTimeMs` after that Sync was
 * sent, so adding the Sync's age gives an upper bound on the store's time.
 */
export function earliestSigningTime(
  storeTimeMs: number,
  lease: Lease | undefined,
  now: Instant,
): Instant | undefined {
  if (lease?.storeTimeMs === undefined) return undefined;
  const syncAgeMs = ageMs(lease.sentAt, now);
  // The store's times are rounded down to whole ms.
  const estimateMs = lease.storeTimeMs + 1 + syncAgeMs - storeTimeMs;
  // The clock may have jumped forward since the Sync, so a later time shows only that the signing
  // followed it.
  return instantBefore(now, Math.max(estimateMs, syncAgeMs));
}
