import type { Session, SessionEnd } from "../base/session.js";

/** The notification that an `onEnded` listener receives when a session ends. */
export interface EndedSession {
  /** The session as this client last saw it while it was valid. */
  readonly session: Session;
  /**
   * Why the session ended.
   *
   * - `revoked`: it was revoked, alone or with its subject or tenant. `ended.reason` says why.
   * - `replaced`: it continues under a new id after a login or a recovery. The user is not logged
   *   out.
   * - `expired-idle`: it expired through inactivity and can no longer be recovered.
   * - `expired-absolute`: it reached its absolute deadline.
   * - `not-found`: its record had already been deleted when the SDK checked.
   */
  readonly cause: "revoked" | "replaced" | "expired-idle" | "expired-absolute" | "not-found";
  /** When and why the session ended. It is `undefined` if `cause` is `not-found`. */
  readonly ended: SessionEnd | undefined;
}
