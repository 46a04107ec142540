import type { SessionRecord } from "./session-record.ts";
import type { SubjectChange } from "./update-session.ts";

/** A request for one page of a subject's sessions. */
export interface ListQuery {
  readonly tenantId: string;
  readonly subject: string;
  readonly limit: number;
  readonly after: ListCursor | undefined;
  /** True to list the ended sessions of the index too, which include all recoverable ones. */
  readonly includesEnded?: boolean;
  /**
   * If set, the page begins after the leading sessions into which this change or a later one has
   * written all its keys, unless they have ended. After `limit` of them, the page is empty.
   */
  readonly skips?: (SubjectChange & { readonly limit: number }) | undefined;
}

/** A request for one page of the sessions that have a label, in one partition. */
export interface LabelQuery extends Pick<ListQuery, "limit" | "after"> {
  readonly partition: number;
  readonly labelDigest: string;
}

/** A position in the index of a subject or label, for pagination. */
export interface ListCursor {
  readonly createdAtMs: number;
  readonly sessionId: string;
}

/** One page of sessions. A page can be shorter than the limit without being the last one. */
export interface ListPage {
  readonly records: readonly SessionRecord[];
  readonly next: ListCursor | undefined;
  /** With `skips`, the number of skipped sessions into which that very change has written a key. */
  readonly changedCount?: number;
}

/** The criteria of a session search. A session must match all that are set. */
export interface SessionFilter {
  readonly tenantId: string | undefined;
  /** Applies only with `tenantId`. A step skips other subjects' sessions without reading them. */
  readonly subject?: string | undefined;
  readonly state: SessionRecord["state"] | undefined;
  readonly createdBeforeMs: number | undefined;
  /** Byte sequences that the stored session data must contain; see `session/codec/search-filter.ts`. */
  readonly dataContains: readonly Buffer[];
}

/** A step of a search through one partition. */
export interface FindQuery {
  readonly partition: number;
  readonly filter: SessionFilter;
  /** The `next` cursor from the previous step, or undefined to start at the beginning. */
  readonly after: string | undefined;
  /**
   * The approximate maximum number of sessions to return. If undefined, matches are only counted.
   */
  readonly limit: number | undefined;
}

/** The result of one search step, which scans a bounded number of sessions. */
export interface FindStep {
  /** The matching sessions, in no particular order. */
  readonly records: readonly SessionRecord[];
  /** The number of sessions that this step read. `matched` is the number that matched. */
  readonly read: number;
  readonly matched: number;
  /**
   * The approximate number of the tenant's live sessions in this partition, or 0 if the filter has
   * no tenant.
   */
  readonly tenantSessions: number;
  /** The cursor for the next step, or undefined at the end of the partition. */
  readonly next: string | undefined;
}

/** A step of a scan for the stored sessions of a subject, including ended ones. */
export interface SubjectScanQuery {
  readonly tenantId: string;
  readonly subject: string;
  /**
   * If set, the step scans the queue of the archive instead of the session records, for session
   * data that contains these bytes.
   */
  readonly archivedWith?: Buffer;
  /** The `next` cursor from the previous step, or undefined to start at the beginning. */
  readonly after: string | undefined;
}

/** The result of one step, which scans a bounded number of sessions. */
export interface SubjectScanStep {
  /** The subject's sessions. A record may have been deleted already. */
  readonly sessionIds: readonly string[];
  /** The matches in the archive's queue. */
  readonly archived: readonly SessionRecord[];
  /** The cursor for the next step, or undefined at the end. */
  readonly next: string | undefined;
}
