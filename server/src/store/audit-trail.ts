import type { InitiatingEntity, RevocationReason } from "../session/outcome.js";
import type { Revision } from "../session/revision.js";
import type { AuditOrigin } from "./commands/audit-origin.js";

/** The number of entries kept in one stream of one partition, unless a store is told otherwise. */
export const AUDIT_LENGTH = 20_000;

/** The longest time that an entry is kept, in ms: 30 days. */
export const AUDIT_RETENTION_MS = 30 * 24 * 3_600_000;

/** The most refused calls that one append takes. */
export const DENIED_BATCH_MAX = 64;

/** The most entries that one read returns, whatever it asks for. */
export const AUDIT_READ_MAX = 1_000;

/** The most entries that one read looks at, for which Redis takes about a millisecond. */
export const AUDIT_SCAN_MAX = 500;

/** One of the streams of a partition. They are apart so that refusals and expiries push out no changes. */
export type AuditStream = (typeof AUDIT_STREAMS)[number];

/** The streams, in the order in which what happened in one instant is listed. */
export const AUDIT_STREAMS = ["audit", "denied", "expired"] as const;

/**
 * A place in a stream: an instant, and the order of the entries in it. That is below
 * `ORDERS_PER_MS`, except for entries that the first release left in Redis.
 */
export interface AuditOffset {
  readonly atMs: number;
  readonly order: number;
}

/** The places there are in one instant. An entry more has the next instant. */
export const ORDERS_PER_MS = 1_024;

/** Returns a place as one number, which is greater for what came later. */
export function encodeOffset({ atMs, order }: AuditOffset): number {
  return atMs * ORDERS_PER_MS + order;
}

/** Returns the place of a number. */
export function decodeOffset(number: number): AuditOffset {
  return { atMs: Math.floor(number / ORDERS_PER_MS), order: number % ORDERS_PER_MS };
}

/** An entry: one change that a call made, one call that was refused, or one expiry. */
export interface AuditEntry extends AuditOrigin {
  readonly place: AuditOffset;
  readonly eventId: string;
  /** Empty where it concerns no single tenant. */
  readonly tenantId: string;
  /** Empty where the session is anonymous, or was created by a version without an audit trail. */
  readonly subject: string;
  readonly sessionId: string;
  readonly reason: RevocationReason;
  readonly initiatingEntity: InitiatingEntity;
  readonly reasonAdmin: string;
  /** The head of the partition's log after it; undefined for a refusal. */
  readonly revision: Revision | undefined;
  /** The gRPC code of the answer. */
  readonly statusCode: number;
}

/** A call that was refused because of its caller. */
export interface DeniedCall extends AuditOrigin {
  readonly eventId: string;
  /** The tenant that the call named; empty where it named none. */
  readonly tenantId: string;
  readonly sessionId: string;
  /** The reason in a word: `CALLER_NOT_ALLOWED`. */
  readonly reasonAdmin: string;
  readonly statusCode: number;
}

/** The owner of entries that are asked for. Empty: any. */
export interface AuditFilter {
  readonly tenantId: string;
  readonly subject: string;
  readonly sessionId: string;
}

/** A read of entries before a place, newest first. */
export interface AuditQuery {
  readonly partition: number;
  readonly stream: AuditStream;
  /** Undefined: from the newest. The place itself is left out. */
  readonly before: AuditOffset | undefined;
  /** 1 to `AUDIT_READ_MAX`. */
  readonly limit: number;
  /** The most entries to look at, whether they match or not. @default AUDIT_LOOK_MAX */
  readonly look?: number;
  /** The first instant that is asked for, in ms. @default 0 */
  readonly sinceMs?: number;
  /** @default every entry */
  readonly filter?: AuditFilter;
}

/** The entries that one read found. */
export interface AuditPage {
  /** Newest first. */
  readonly entries: readonly AuditEntry[];
  /** The place down to which was looked; undefined: there is nothing below. */
  readonly through: AuditOffset | undefined;
  /** The number of entries looked at. */
  readonly looked: number;
}

/** A step of an export: tells what was written out, and asks for more. */
export interface ExportStep {
  readonly partition: number;
  readonly stream: AuditStream;
  /** The name of who asks, without a blank. */
  readonly exporter: string;
  /** The time for which nobody else is handed entries of the stream, in ms. */
  readonly claimMs: number;
  /** The most entries, 1 to `AUDIT_READ_MAX`. */
  readonly limit: number;
  /** The mark of the batch that was written out; undefined: none since the last step. */
  readonly written: ExportMark | undefined;
}

/** The end of a batch, to be handed back once all of it is written out. */
interface ExportMark {
  /** The place of its newest entry; undefined where it has none. */
  readonly place: AuditOffset | undefined;
  /** The entries that were missed since the data began. */
  readonly missed: number;
}

/** Entries to be written out. */
export interface ExportBatch {
  /** Oldest first. */
  readonly entries: readonly AuditEntry[];
  /** Entries that are in no batch and never will be: they went before somebody asked. */
  readonly missed: number;
  readonly mark: ExportMark;
}

/**
 * The audit trail. Each operation writes its entry in the step that makes the change;
 * a repeat that changes nothing leaves none. So does the step that writes an expiry. Nothing
 * else is in it: no use, no deletion of a record.
 *
 * Bounded in length and time, each partition and stream for itself. A full one takes the
 * oldest entry of the caller who has most and, of that caller's, of the tenant that has most:
 * a flood pushes out its own entries, and those of nobody who has less.
 */
export interface AuditTrail {
  /** Appends refused calls, at most `DENIED_BATCH_MAX`. Rejects as the store does. */
  appendDenied(partition: number, calls: readonly DeniedCall[]): Promise<void>;
  /** Reads at most `limit` entries that match, newest first. */
  read(query: AuditQuery): Promise<AuditPage>;
  /**
   * Hands out the oldest entries that were not written out yet. Each is handed out until somebody
   * has written it, so at least once. Undefined where there is none, or another exporter has it.
   */
  export(step: ExportStep): Promise<ExportBatch | undefined>;
}
