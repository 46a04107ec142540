import type { Revision } from "../../session/revision.js";
import type { Conditional } from "./precondition.js";
import type { Audited, RequestIdReused, RequestRecord } from "./request.js";
import type { SessionRecord } from "./session-record.js";

/** New facts for a session. */
export interface UpdateCommand extends Audited, Conditional {
  readonly sessionId: string;
  /** Undefined: the new facts equal the old ones, so nothing is to be written. */
  readonly facts: Buffer | undefined;
  /** The version the facts were read at. */
  readonly expectedVersion: number;
  /** The earlier versions that the record keeps after a change. @default 0 */
  readonly historyVersions?: number | undefined;
  /** True if a `changed` event is to be appended. */
  readonly invalidateCaches: boolean;
  readonly request: RequestRecord | undefined;
  readonly eventId: string;
}

/** The result of an update. */
export type UpdateResult =
  | { readonly kind: "updated"; readonly record: SessionRecord; readonly revision: Revision }
  | { readonly kind: "version-conflict"; readonly version: number }
  | { readonly kind: "not-live"; readonly record: SessionRecord }
  | { readonly kind: "not-found" }
  | RequestIdReused;
