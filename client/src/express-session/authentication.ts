import type { Session } from "../base/session.js";
import type { Authentication } from "../web/session-actions.js";
import type { LoginDetails, SessionOptions } from "./options.js";
import { decodeSettings } from "./session-data.js";

/* Logging the same user in again is also how Passport refreshes a profile, which proves nothing. */

/** An authentication that is this much older than its session had its time reported. */
const CLOCK_SKEW_MS = 60_000;

/** True if the result of `login` describes an authentication. */
export function reportsAuthentication({ authenticatedAtMs, aal }: LoginDetails): boolean {
  return authenticatedAtMs !== undefined || aal !== undefined;
}

/** True if `login` reported the authentication that a session has. */
export function wasReported(session: Session, { login }: SessionOptions): boolean {
  const settings = decodeSettings(session.attributes);
  if (login === undefined || settings === undefined) return false;
  // An older SDK keeps no record.
  const { aal, createdAtMs, authenticatedAtMs = createdAtMs } = session;
  return settings.isReported ?? (aal > 0 || authenticatedAtMs < createdAtMs - CLOCK_SKEW_MS);
}

export function authenticationOf({ authenticatedAtMs, aal, amr }: Session): Authentication {
  return { authenticatedAtMs, aal, amr };
}
