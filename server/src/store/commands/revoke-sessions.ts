import type { InitiatingEntity, RevocationReason } from "../../session/outcome.ts";
import type { Revision } from "../../session/revision.ts";
import type { Audited, Conditional, IdempotentRequest, RequestIdReused } from "./common.ts";
import type { ListCursor } from "./read-sessions.ts";

export interface RevokeCommand extends Audited, Conditional {
  readonly sessionId: string;
  /**
   * If set, this digest must match the session's current token, its previous one or a retired one.
   */
  readonly presentedDigest: string | undefined;
  readonly cause: RevocationCause;
  readonly request: IdempotentRequest | undefined;
  readonly eventId: string;
  /**
   * If true and no record meets the precondition, CHANGED events make caches revalidate the
   * session. There is one event per tenant in the precondition, or one for all tenants if it names
   * none. A cache may still hold a session that expired here after a forward clock jump, because an
   * expiry produces no event.
   */
  readonly notifiesCaches?: boolean | undefined;
  /**
   * If set and a login has continued the session, the last successor is revoked instead. If that
   * session has been replaced or logged out, it can no longer get a successor. Neither applies if the
   * chain passes through the session with the id `own`.
   */
  readonly successors?: { readonly own?: string | undefined } | undefined;
}

export type RevokeResult =
  | {
      readonly kind: "revoked" | "already-revoked";
      readonly revision: Revision;
      /** The largest staleness bound that any instance has granted to caches, in ms. */
      readonly leaseMaxMs: number;
      /**
       * If the named session had been recovered or continued, this is the id of the session that was
       * revoked instead.
       */
      readonly recoveredAs?: string | undefined;
    }
  /** The presented token does not belong to the session. */
  | { readonly kind: "not-found" }
  /** There is no record of the session, or none that meets the precondition. */
  | { readonly kind: "no-record" }
  /** There is no matching record, and caches were notified because `notifiesCaches` was set. */
  | { readonly kind: "caches-notified"; readonly revision: Revision; readonly leaseMaxMs: number }
  | RequestIdReused;

/** Why a session is revoked, and who initiated it. */
export interface RevocationCause {
  readonly reason: RevocationReason;
  readonly initiatingEntity: InitiatingEntity;
  readonly reasonAdmin: string;
  readonly reasonUser: string;
}

/** The sessions that a cutoff covers. */
export type RevocationScope =
  | {
      readonly kind: "subject";
      readonly tenantId: string;
      readonly subject: string;
      /**
       * A session to exempt, which is reissued at the cutoff's revision. It must be live and belong
       * to the subject.
       */
      readonly exceptSessionId: string | undefined;
      /** If true, nothing is written if the subject has no sessions. @default false */
      readonly ifAny?: boolean;
    }
  | {
      readonly kind: "tenant";
      readonly tenantId: string;
      readonly clientId: string;
      readonly createdBeforeMs: number | undefined;
      /**
       * The session count to report in the result, including to idempotent retries.
       * @default the tenant's session count in this partition
       */
      readonly countEstimate?: number | undefined;
    }
  | { readonly kind: "all" };

/** A command to revoke a group of sessions in one partition with a cutoff. */
export interface RevokeScopeCommand extends Audited {
  readonly partition: number;
  readonly scope: RevocationScope;
  readonly cause: RevocationCause;
  readonly request: IdempotentRequest | undefined;
  readonly eventId: string;
  /** If true, the sessions that this step marks as revoked are not archived. @default false */
  readonly skipsArchive?: boolean;
}

/** The result of a cutoff. */
export type RevokeScopeResult =
  | {
      readonly kind: "revoked";
      readonly revision: Revision;
      /**
       * The estimated number of revoked sessions, from the subject's index or the tenant's count.
       * It is 0 for the scope `all`.
       */
      readonly countEstimate: number;
      /** The largest staleness bound that any instance has granted to caches, in ms. */
      readonly leaseMaxMs: number;
    }
  /** The subject has no sessions and `ifAny` was set, so nothing was applied. */
  | { readonly kind: "no-sessions" }
  | { readonly kind: "except-not-live" }
  | { readonly kind: "too-many-cutoffs"; readonly limit: number }
  | RequestIdReused;

/** A command to revoke one batch of a subject's sessions on one device. */
export interface RevokeDeviceCommand extends Audited {
  readonly tenantId: string;
  readonly subject: string;
  readonly deviceId: string;
  /** If true, nothing is written unless at least one session is revoked. @default false */
  readonly ifAny?: boolean;
  /** The `progress` from the previous batch's result, or undefined for the first batch. */
  readonly progress: DeviceProgress | undefined;
  readonly cause: RevocationCause;
  readonly request: IdempotentRequest | undefined;
  readonly eventId: string;
}

/**
 * The progress of a device revocation, including the head of the log and the time at its first
 * batch.
 */
export interface DeviceProgress {
  readonly startHead: Revision;
  /** The time of the first batch. Sessions created later are new logins, and are not revoked. */
  readonly startedAtMs: number;
  readonly after: ListCursor | undefined;
  readonly revokedCount: number;
  readonly revision: Revision;
}

/** The result of one batch. An idempotent retry continues where the earlier attempt stopped. */
export type RevokeDeviceResult =
  | {
      readonly kind: "progress";
      readonly finished: boolean;
      readonly progress: DeviceProgress;
      /** The largest staleness bound that any instance has granted to caches, in ms. */
      readonly leaseMaxMs: number;
    }
  | RequestIdReused;
