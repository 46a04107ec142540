import type { Revision } from "../base/revision.js";
import type { Propagation, Session, SessionEnd, ValidationOutcome } from "../base/session.js";
import type { Token } from "../base/token.js";

/** A session that was created. */
export interface CreatedSession {
  readonly session: Session;
  /** The token, shown here and never again. */
  readonly token: Token;
  /** Undefined if the policy does not allow recovery. */
  readonly recoveryToken: Token | undefined;
  /** The sessions that were ended to keep the subject within its limit. */
  readonly evicted: readonly string[];
  /** The revision of the creation. Pass it as `minRevision` to get an answer at least this new. */
  readonly revision: Revision | undefined;
}

/** A page of live sessions, oldest first. */
export interface SessionPage {
  readonly sessions: readonly Session[];
  /** Undefined on the last page. */
  readonly nextPageToken: string | undefined;
}

/** The session after an update. */
export interface UpdatedSession {
  readonly session: Session;
  readonly revision: Revision | undefined;
}

/** The new token, or the reason there is none. */
export type Rotation =
  | {
      readonly kind: "rotated";
      readonly session: Session;
      readonly token: Token;
      readonly recoveryToken: Token | undefined;
      /** The time that the presented token stays valid, in ms; 0 for all triggers but `periodic`. */
      readonly previousValidForMs: number;
      readonly revision: Revision | undefined;
    }
  | {
      readonly kind: "invalid";
      readonly outcome: Exclude<ValidationOutcome, "valid">;
      readonly ended?: SessionEnd;
    };

/** The recovered session, or the reason there is none. */
export type Recovery =
  | ({
      readonly kind: "recovered";
      /** The `restoreVersion` that was applied. An authority of before applies none. */
      readonly restoredVersion?: number;
    } & CreatedSession)
  /** The session has not ended, so there is nothing to recover: its own token works. */
  | { readonly kind: "live" }
  | {
      readonly kind: "invalid";
      /** `rotated`: the session was recovered a moment ago. */
      readonly outcome: Exclude<ValidationOutcome, "valid">;
      readonly ended?: SessionEnd;
    };

/** The first token of an imported session, or the reason there is none. `rotated`: it was handed out. */
export type Exchange =
  | ({ readonly kind: "exchanged" } & Pick<CreatedSession, "session" | "token" | "recoveryToken">)
  | Extract<Rotation, { kind: "invalid" }>;

/** The result of a revocation. */
export interface Revocation {
  /** True if there is such a session. */
  readonly found: boolean;
  readonly alreadyRevoked: boolean;
  readonly revision: Revision | undefined;
  /** The extent that was confirmed, never more. */
  readonly achieved: Propagation;
  /** The time after which no cache can accept the session, in ms. */
  readonly effectiveWithinMs: number;
  /** The session that the named one had been recovered as: it has ended in its place. */
  readonly recoveredAs?: string | undefined;
}

/** The result of the revocation of a subject's sessions. */
export interface SubjectRevocation {
  readonly revokedCountEstimate: number;
  readonly revision: Revision | undefined;
  readonly achieved: Propagation;
  readonly effectiveWithinMs: number;
}

/** The result of the revocation of a tenant's sessions. A dry run has the first two alone. */
export interface TenantRevocation {
  /** About how many sessions ended, or would end. */
  readonly matchedEstimate: number;
  /**
   * True of a dry run that had too many sessions to look at each. The number is an estimate from
   * some of them, and 0 means few or none.
   */
  readonly sampled: boolean;
  /** One revision for each partition. */
  readonly revisions: readonly Revision[];
  readonly achieved: Propagation;
  readonly effectiveWithinMs: number;
}
