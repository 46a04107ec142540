import type { Session, SessionEnd } from "../base/session.js";

/** The end of a session that this client had found valid. */
export interface EndedSession {
  /** The session as it was last shown here, while it lived. */
  readonly session: Session;
  /**
   * - `revoked`: alone or with others. `ended.reason` says why.
   * - `replaced`: it goes on under a new id, after a login or a recovery. Nobody was logged out.
   * - `expired-idle`: no service used it, and it cannot be recovered any more.
   * - `expired-absolute`: its lifetime is over.
   * - `not-found`: its record was gone by the time that the authority could be asked.
   */
  readonly cause: "revoked" | "replaced" | "expired-idle" | "expired-absolute" | "not-found";
  /** Undefined for `not-found`. */
  readonly ended: SessionEnd | undefined;
}
