import type { Revision } from "../base/revision.ts";
import type { Propagation, Session, SessionEnd, ValidationOutcome } from "../base/session.ts";
import type { Token } from "../base/token.ts";

/** A new session and its tokens. */
export interface CreatedSession {
  /** The new session. */
  readonly session: Session;
  /** The session's token. It cannot be read from the authority later. */
  readonly token: Token;
  /** The token for `recover`, or `undefined` if the session's policy does not allow recovery. */
  readonly recoveryToken: Token | undefined;
  /** The ids of the sessions that were revoked to keep the subject within its session limit. */
  readonly evicted: readonly string[];
  /**
   * The newest revision of the revocation log when the session was created. Pass it as
   * `minRevision` to get a validation result that is at least this recent.
   */
  readonly revision: Revision | undefined;
}

/** A page of live sessions, oldest first. */
export interface SessionPage {
  /** The sessions on this page. It can be empty even if further pages have sessions. */
  readonly sessions: readonly Session[];
  /** The `pageToken` for the next page, or `undefined` on the last page. */
  readonly nextPageToken: string | undefined;
}

/** The result of `lookup`. */
export interface SessionLookup {
  /** Up to 100 sessions whose records still exist, live ones first. */
  readonly sessions: readonly Session[];
  /**
   * Whether a session was imported with the label as its foreign id, and either has the requested
   * client id or no longer has a record.
   */
  readonly wasImported: boolean;
  /** Whether `sessions` may lack a live session, because too many sessions share the label. */
  readonly isTruncated: boolean;
}

/** The result of `update`. */
export interface UpdatedSession {
  /**
   * The idle timeout now in effect, in milliseconds. It is absent if the call had no
   * `idleTimeoutMs`.
   */
  readonly idleTimeoutMs?: number;
  /** The session after the update. */
  readonly session: Session;
  /**
   * The log revision of the change. Pass it as `minRevision` to get a validation result that
   * includes this change.
   */
  readonly revision: Revision | undefined;
}

/** The result of `rotate`: the new token, or the reason why the presented token is not valid. */
export type Rotation =
  | {
      /** The token was replaced. */
      readonly kind: "rotated";
      /**
       * The session after the rotation. It has a new id if `bindSubject` logged an anonymous
       * session in.
       */
      readonly session: Session;
      /** The new token. */
      readonly token: Token;
      /** The new recovery token, or `undefined` if the session's policy does not allow recovery. */
      readonly recoveryToken: Token | undefined;
      /**
       * How much longer the old token stays valid, in milliseconds. It is 0 unless the trigger is
       * `periodic`.
       */
      readonly previousValidForMs: number;
      /**
       * The log revision of the change. Pass it as `minRevision` to get a validation result that
       * includes this change.
       */
      readonly revision: Revision | undefined;
    }
  | {
      /** The presented token is not valid, and no new token was issued. */
      readonly kind: "invalid";
      /** Why the presented token is not valid. */
      readonly outcome: Exclude<ValidationOutcome, "valid">;
      /** When and why the session ended, if it has. */
      readonly ended?: SessionEnd;
    };

/** The result of `recover`: the new session, or the reason why none was created. */
export type Recovery =
  | ({
      /** A new session continues the expired one. */
      readonly kind: "recovered";
      /**
       * The `restoreVersion` that was applied. It is absent if none was requested.
       */
      readonly restoredVersion?: number;
    } & CreatedSession)
  | {
      /** The session has not expired, so it needs no recovery and its own token still works. */
      readonly kind: "live";
    }
  | {
      /** The recovery token is not valid. */
      readonly kind: "invalid";
      /**
       * Why the recovery failed. `expired-idle` means that the recovery window has closed, and
       * `rotated` that another request has just recovered the session.
       */
      readonly outcome: Exclude<ValidationOutcome, "valid">;
      /** When and why the session ended, if it has. */
      readonly ended?: SessionEnd;
    };

/**
 * The result of `exchange`: the first token of an imported session, or the reason why none was
 * issued. The outcome `rotated` means that the source store's session id has already been exchanged
 * for a token.
 */
export type Exchange =
  | ({
      /** The old id was exchanged for a token. */
      readonly kind: "exchanged";
    } & Pick<CreatedSession, "session" | "token" | "recoveryToken">)
  | Extract<Rotation, { kind: "invalid" }>;

/** The result of `revoke`. */
export interface Revocation {
  /** Whether the session exists and belongs to the expected tenant and subject. */
  readonly found: boolean;
  /** Whether the session had been revoked before this call. */
  readonly alreadyRevoked: boolean;
  /** The position of the revocation in the log, if it has one. */
  readonly revision: Revision | undefined;
  /**
   * How far the revocation was confirmed to have spread. It can be less than the requested
   * `propagation`.
   */
  readonly achieved: Propagation;
  /**
   * The time after which no cache can accept the session, in milliseconds. It is `Infinity` if the
   * Redis configuration allows no bound.
   */
  readonly effectiveWithinMs: number;
  /**
   * Set if `recover` or a repeated login had already replaced the requested session. The call then
   * revokes the newest session, and this is its id.
   */
  readonly recoveredAs?: string | undefined;
}

/** The result of `revokeSubject`. */
export interface SubjectRevocation {
  /** The approximate number of sessions that were revoked. */
  readonly revokedCountEstimate: number;
  /** The position of the revocation in the log, if it has one. */
  readonly revision: Revision | undefined;
  /**
   * How far the revocation was confirmed to have spread. It can be less than the requested
   * `propagation`.
   */
  readonly achieved: Propagation;
  /**
   * The time after which no cache can accept the revoked sessions, in milliseconds. It is
   * `Infinity` if the Redis configuration allows no bound.
   */
  readonly effectiveWithinMs: number;
}

/** The result of `updateSubject`. */
export interface SubjectUpdate {
  /** The number of live and recoverable sessions that have the change. */
  readonly updatedCount: number;
  /** The position of the last change in the log. */
  readonly revision: Revision | undefined;
  /** How far the change was confirmed to have spread. It can be less than `propagation`. */
  readonly achieved: Propagation;
  /**
   * The time after which no cache can serve the old attributes, in milliseconds. It is `Infinity`
   * if the Redis configuration allows no bound.
   */
  readonly effectiveWithinMs: number;
}

/**
 * The result of `revokeTenant`. After a dry run, only `matchedEstimate` and `sampled` are
 * meaningful.
 */
export interface TenantRevocation {
  /** The approximate number of sessions that were revoked, or that would be in a dry run. */
  readonly matchedEstimate: number;
  /**
   * Whether a dry run estimated the count from a sample, because there were too many sessions to
   * check each. An estimate of 0 then means few or none.
   */
  readonly sampled: boolean;
  /** The position of the revocation in each partition's log. */
  readonly revisions: readonly Revision[];
  /**
   * How far the revocation was confirmed to have spread. It can be less than the requested
   * `propagation`.
   */
  readonly achieved: Propagation;
  /**
   * The time after which no cache can accept the revoked sessions, in milliseconds. It is
   * `Infinity` if the Redis configuration allows no bound.
   */
  readonly effectiveWithinMs: number;
}

/** The result of `revokeProviderSessions`. */
export interface ProviderRevocation {
  /** The ids of the matching sessions. They can include sessions that were already revoked. */
  readonly sessionIds: readonly string[];
}
