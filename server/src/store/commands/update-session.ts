import type { Revision } from "../../session/revision.ts";
import type { Audited, Conditional, IdempotentRequest, RequestIdReused } from "./common.ts";
import type { MarkedValues } from "./move-marks.ts";
import type { EarlierVersion, HeldRecord, SessionRecord } from "./session-record.ts";
import type { ValidateReply } from "./validate-session.ts";

/** A command to replace a session's data, its idle timeout, or both. */
export interface UpdateCommand extends Audited, Conditional {
  readonly sessionId: string;
  /** The new session data, or undefined if it is unchanged and need not be written. */
  readonly data: Buffer | undefined;
  /**
   * The new private attributes: empty to delete them, and undefined to leave them. They are written
   * only together with `data`.
   */
  readonly privateData?: Buffer | undefined;
  /**
   * The new idle timeout in ms, which the store reduces to the session's ceiling. It counts from
   * now, and leaves the version unchanged. A shorter timeout always appends a `changed` event.
   */
  readonly idleTimeoutMs?: number | undefined;
  /** The session version on which the new data is based. */
  readonly expectedVersion: number;
  /**
   * Set if the new data is based on a held record. The result is then a conflict unless the stored
   * data and the log generation are still the same.
   */
  readonly basis?: HeldRecord["basis"] | undefined;
  /** The number of earlier versions that the record retains after a change. @default 0 */
  readonly historyVersions?: number | undefined;
  /** True to change the data of an expired session too, if it can still be recovered. */
  readonly includesRecoverable?: boolean | undefined;
  /** Set if all sessions of the subject change. If Redis loses the update, the session is revoked. */
  readonly subjectChange?: SubjectChange | undefined;
  /** The digest of that change's values, which exempts a record that still has them (P-141). */
  readonly valuesDigest?: string | undefined;
  /** True if a `changed` event is to be appended, even if nothing else changes. */
  readonly invalidateCaches: boolean;
  readonly request: IdempotentRequest | undefined;
  readonly eventId: string;
  /** The digest of a token to validate together with the update, in lower-case hex. */
  readonly tokenDigest?: string | undefined;
}

export type UpdateResult =
  | {
      readonly kind: "updated";
      readonly record: SessionRecord;
      readonly revision: Revision;
      /** Set if `tokenDigest` is that of the current token, unless the call is a retry. */
      readonly currentToken?: CurrentToken | undefined;
    }
  | { readonly kind: "version-conflict"; readonly version: number }
  | { readonly kind: "not-live"; readonly record: SessionRecord }
  | { readonly kind: "not-found" }
  /** The subject-wide change or a later one has written these keys, separated by spaces. */
  | { readonly kind: "superseded"; readonly keyDigests: string }
  | RequestIdReused;

/** The number of sessions for which a retry can check whether they were replaced. */
export const TRACKED_SESSIONS_MAX = 100;

/** A change of all sessions of a subject. It never overwrites one with a higher order (P-140). */
export interface SubjectChange {
  readonly order: number;
  /** The digests of the attribute keys that it sets or removes. */
  readonly keys: readonly string[];
}

/** A command to append the `changed` event of a whole subject, with an audit entry. */
export interface AnnounceCommand extends Audited {
  readonly tenantId: string;
  readonly subject: string;
  readonly eventId: string;
  readonly request?: IdempotentRequest | undefined;
  /** The changed values, which a first announcement marks if the tenant is moving (P-172). */
  readonly values?: MarkedValues;
  /** If set, the store appends nothing, and records that every session has this change. */
  readonly completed?: SubjectChange & CompletedChange;
}

/** The outcome of a subject-wide change, as its retries return it. */
export interface CompletedChange {
  readonly revision: Revision;
  readonly updatedCount: number;
}

export interface Announcement {
  readonly kind: "announced";
  readonly revision: Revision;
  /** The largest staleness bound ever granted, in ms. */
  readonly leaseMaxMs: number;
  /** The order of the request's first attempt. */
  readonly order: number;
  /**
   * The change covers the sessions created until this time. For a retry, it is the time of the first
   * attempt, unless a session of that time may have been replaced. Otherwise it is the event's.
   */
  readonly createdUntilMs: number;
  readonly isRetry: boolean;
}

export type AnnounceResult =
  | Announcement
  | (CompletedChange & { readonly kind: "completed"; readonly leaseMaxMs: number })
  | RequestIdReused;

/**
 * A command to replace the stored bytes of a session's data and earlier versions, for example to
 * re-encrypt them.
 */
export interface RewriteCommand {
  readonly sessionId: string;
  /** The session version at which the data was read. */
  readonly expectedVersion: number;
  readonly data: Buffer;
  /** Undefined to leave the private attributes as they are. */
  readonly privateData?: Buffer | undefined;
  readonly history: readonly EarlierVersion[];
}

/**
 * The result of a rewrite. `overtaken` means that the record has changed or was deleted since it
 * was read.
 */
export type RewriteResult = "rewritten" | "overtaken";

export type CurrentToken = Pick<
  ValidateReply,
  "authenticatedAtMs" | "tokenFamily" | "touchDueInMs"
>;
