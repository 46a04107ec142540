import type { Revision } from "../../session/revision.js";
import type { Audited, Conditional, IdempotentRequest, RequestIdReused } from "./common.js";
import type { EarlierVersion, HeldRecord, SessionRecord } from "./session-record.js";
import type { ValidateReply } from "./validate-session.js";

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
  /** True if a `changed` event is to be appended. */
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
      readonly currentToken?: Pick<ValidateReply, "authenticatedAtMs" | "tokenFamily"> | undefined;
    }
  | { readonly kind: "version-conflict"; readonly version: number }
  | { readonly kind: "not-live"; readonly record: SessionRecord }
  | { readonly kind: "not-found" }
  | RequestIdReused;

/** A command to append the `changed` event of a whole subject, with an audit entry. */
export interface AnnounceCommand extends Audited {
  readonly tenantId: string;
  readonly subject: string;
  readonly eventId: string;
}

export interface AnnounceResult {
  readonly revision: Revision;
  /** The time of the event. No existing session of the subject was created later. */
  readonly atMs: number;
  /** The largest staleness bound ever granted, in ms. */
  readonly leaseMaxMs: number;
}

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
