import type { SessionRecord } from "./session-record.js";

/** The criteria of a session search. A session must match all that are set. */
export interface SessionFilter {
  readonly tenantId: string | undefined;
  readonly state: SessionRecord["state"] | undefined;
  readonly createdBeforeMs: number | undefined;
  /** Byte sequences that the stored session data must contain; see `session/codec/search-filter.ts`. */
  readonly factsWith: readonly Buffer[];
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
  readonly most: number | undefined;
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
  readonly ofTenant: number;
  /** The cursor for the next step, or undefined at the end of the partition. */
  readonly next: string | undefined;
}
