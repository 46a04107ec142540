import type { Session } from "../base/session.js";
import type { LoginDetails } from "./options.js";
import { decodeSettings, IDLE_MAX_MS } from "./session-data.js";

/* The limits that a login has set, and how the sessions that continue that login keep them. */

/** True if a login's details limit its session. */
export function hasLimits({ policy, ...details }: LoginDetails): boolean {
  const { idleTimeoutMs, maxIdleTimeoutMs, absoluteTimeoutMs, notAfterMs } = details;
  return (
    (policy ?? idleTimeoutMs ?? maxIdleTimeoutMs ?? absoluteTimeoutMs ?? notAfterMs) !== undefined
  );
}

/** Returns a session's idle timeout. */
export function idleMsOf({ idleExpiresAtMs = Infinity, lastSeenAtMs }: Session): number {
  return Math.min(idleExpiresAtMs - lastSeenAtMs, IDLE_MAX_MS);
}

/** Returns the longest idle timeout that `maxAge` may give a session. */
export function maxIdleMsOf(session: Session): number {
  const { maxIdleMs, idleMs } = decodeSettings(session.attributes) ?? {};
  // Without a record, a timeout that did not come from `maxAge` came from the login or the policy.
  return maxIdleMs ?? (idleMsOf(session) === idleMs ? IDLE_MAX_MS : idleMsOf(session));
}

/** Returns the details that give a new session the deadline and policy of `session`. */
export function limitsOf(session: Session): LoginDetails {
  const { policy, absoluteExpiresAtMs: notAfterMs } = session;
  return { policy, notAfterMs, maxIdleTimeoutMs: maxIdleMsOf(session) };
}
