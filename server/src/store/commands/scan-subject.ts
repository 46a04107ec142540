import type { SessionRecord } from "./session-record.js";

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
