import type { Revision } from "../../session/revision.ts";

/** The most marks of subjects for one tenant in one partition. `lib/move_marks.lua` has a copy. */
export const MOVE_MARKS_MAX = 20_000;

/** The most attribute keys in a subject's mark. An update of further ones counts as a revocation. */
export const MARKED_KEYS_MAX = 64;

/** A command to mark tenants' revocations and subject updates for at least `keepMs` (P-172). */
export interface RegisterMigrationCommand {
  readonly partition: number;
  /** Undefined for all tenants. */
  readonly tenantIds: readonly string[] | undefined;
  readonly keepMs: number;
}

/** A session of an old store, and the partition that it would move to. */
export interface MoveMarksQuery {
  readonly partition: number;
  readonly tenantId: string;
  readonly clientId: string;
  /** Empty for an anonymous session. */
  readonly subject: string;
}

/** For each digest of an attribute key, the digest of its value or absence. */
export type MarkedValues = Readonly<Record<string, string>>;

export interface MarkedUpdate {
  readonly revision: string;
  readonly values: MarkedValues;
}

/** The marks that cover a session of an old store. Each string changes when its mark is repeated. */
export interface MoveMarks {
  /** The log's head at the time of the read. */
  readonly head: Revision;
  readonly revocations: readonly string[];
  /** The latest subject update, with the values of all those since the subject's last revocation. */
  readonly update: MarkedUpdate | undefined;
  /** Set if the store could not keep the mark of some subject in this tenant and partition. */
  readonly overflow: string | undefined;
}
