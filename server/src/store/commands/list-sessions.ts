import type { SessionRecord } from "./session-record.js";

/** A request for one page of a subject's sessions. */
export interface ListQuery {
  readonly tenantId: string;
  readonly subject: string;
  readonly limit: number;
  readonly after: ListCursor | undefined;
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
}
