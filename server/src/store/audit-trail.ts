import { hash } from "node:crypto";

import type { InitiatingEntity, RevocationReason } from "../session/outcome.ts";
import type { Revision } from "../session/revision.ts";
import type { AuditOrigin } from "./commands/common.ts";

/** The default number of entries to retain per stream and partition. */
export const AUDIT_LENGTH = 20_000;

/** The default retention of an audit entry, in ms (30 days). */
export const AUDIT_RETENTION_MS = 30 * 24 * 3_600_000;

/** The maximum length and the retention period of each audit stream. */
export interface AuditLimits {
  readonly auditLength: number;
  readonly auditRetentionMs: number;
}

/** The maximum number of denied calls that one append writes. */
export const DENIED_BATCH_MAX = 64;

/** The maximum number of entries that one read returns, regardless of the requested limit. */
export const AUDIT_READ_MAX = 1_000;

/** The maximum number of entries that one read scans, which takes Redis about a millisecond. */
export const AUDIT_SCAN_MAX = 500;

/** The number of tenants per partition whose latest evicted expiry is remembered. */
export const EVICTED_OWNERS_MAX = 1_000;

/**
 * One of a partition's audit streams. They are separate so that denied calls, expiries and routine
 * entries cannot evict the entries for changes.
 */
export type AuditStream = (typeof AUDIT_STREAMS)[number];

/** The audit streams, in the order of `lua/measure_partition.lua`. */
export const AUDIT_STREAMS = ["audit", "denied", "expired", "routine", "routine_expired"] as const;

/** The streams that hold the routine entries of others. Each pair shares one sequence of offsets. */
export const ROUTINE_STREAMS = { audit: "routine", expired: "routine_expired" } as const;

/**
 * True if a change or an expiry is routine history: an UpdateSession, or anything about a session
 * without a user. It must match `lua/lib/routine_trail.lua`.
 */
export function isRoutine(entry: Pick<AuditEntry, "method" | "sessionId" | "subject">): boolean {
  const isAnonymous = entry.sessionId !== "" && entry.subject === "";
  return isAnonymous || entry.method === "coatcheck.v1.SessionService/UpdateSession";
}

/**
 * A position in an audit stream: a timestamp, and the entry's order within that millisecond. The
 * order is below `ORDERS_PER_MS`, except for entries that the first release left in Redis.
 */
export interface AuditOffset {
  readonly atMs: number;
  readonly order: number;
}

/** The number of offsets per millisecond. Further entries move on to the next millisecond. */
export const ORDERS_PER_MS = 1_024;

/** Encodes an offset as one number, which is higher for later entries. */
export function encodeOffset({ atMs, order }: AuditOffset): number {
  return atMs * ORDERS_PER_MS + order;
}

/** Decodes an offset that `encodeOffset` produced. */
export function decodeOffset(number: number): AuditOffset {
  return { atMs: Math.floor(number / ORDERS_PER_MS), order: number % ORDERS_PER_MS };
}

/** An audit entry, which records one change, one denied call or one expiry. */
export interface AuditEntry extends AuditOrigin {
  readonly offset: AuditOffset;
  readonly eventId: string;
  /** Empty if the entry does not concern a single tenant. */
  readonly tenantId: string;
  /** Empty if the session is anonymous, or was created by a version without an audit trail. */
  readonly subject: string;
  readonly sessionId: string;
  readonly reason: RevocationReason;
  readonly initiatingEntity: InitiatingEntity;
  readonly reasonAdmin: string;
  /** The head of the partition's log after the change, or undefined for a denied call. */
  readonly revision: Revision | undefined;
  /** The gRPC status code of the response. */
  readonly statusCode: number;
}

/** A call that was denied because of its caller's identity or permissions. */
export interface DeniedCall extends AuditOrigin {
  readonly eventId: string;
  /** The tenant in the request, or an empty string if it named none. */
  readonly tenantId: string;
  readonly sessionId: string;
  /** The reason code, such as `CALLER_NOT_ALLOWED`. */
  readonly reasonAdmin: string;
  readonly statusCode: number;
}

/** Selects entries by tenant, subject and session id. An empty string matches any value. */
export interface AuditFilter {
  readonly tenantId: string;
  readonly subject: string;
  readonly sessionId: string;
}

/** A request for the entries before an offset, newest first. */
export interface AuditQuery {
  readonly partition: number;
  readonly stream: AuditStream;
  /** Only entries before this offset are read. If undefined, reading starts at the newest entry. */
  readonly before: AuditOffset | undefined;
  /** The maximum number of entries to return, from 1 to `AUDIT_READ_MAX`. */
  readonly limit: number;
  /** The maximum number of entries to scan, whether they match or not. @default AUDIT_SCAN_MAX */
  readonly scanLimit?: number;
  /** The earliest timestamp to include, in ms. @default 0 */
  readonly sinceMs?: number;
  /** @default every entry */
  readonly filter?: AuditFilter;
}

/** The entries that one read found. */
export interface AuditPage {
  /** Newest first. */
  readonly entries: readonly AuditEntry[];
  /** The offset at which the scan stopped, or undefined if there are no older entries. */
  readonly through: AuditOffset | undefined;
  /** The number of entries that were scanned. */
  readonly scanned: number;
}

/** A request for the entries of the two streams of expiries after an offset. */
export interface ExpiryQuery {
  readonly partition: number;
  /** An encoded offset. If it is undefined or beyond the newest entry, that entry's is used. */
  readonly after: number | undefined;
  /** The maximum number of entries to return, at least 1. */
  readonly limit: number;
}

/**
 * Entries of the two streams of expiries, with counts from the same atomic step. The counts reveal the
 * expiries that the stream lacks, whichever release evicted them or did not write them.
 */
export interface ExpiryRead {
  /** The generation of the partition's log. Offsets and counts are comparable only within one. */
  readonly generation: number;
  /** The encoded offset after which the entries were read. */
  readonly after: number;
  /** Oldest first. */
  readonly entries: readonly AuditEntry[];
  /**
   * The number of all expiries so far, less the stream's entries after `after`. For a given offset,
   * it changes only if a later expiry is evicted or gets no entry.
   */
  readonly passed: number;
  /**
   * The owners (see `ownerOf`) that have lost an entry after `after`. If there are
   * `EVICTED_OWNERS_MAX` of them, there may be more.
   */
  readonly evictedOwners: readonly string[];
  /** The number of all expiries that the stream lacks, and whose owner was not noted. */
  readonly untraced: number;
}

/** One step of an export, which confirms the previous batch and requests the next. */
export interface ExportStep {
  readonly partition: number;
  readonly stream: AuditStream;
  /** The exporter's name, which must not contain a space. */
  readonly exporter: string;
  /** How long this exporter has exclusive access to the stream, in ms. */
  readonly claimMs: number;
  /** The maximum number of entries in the batch, from 1 to `AUDIT_READ_MAX`. */
  readonly limit: number;
  /** The mark of the batch that has been written since the last step, if any. */
  readonly written: ExportMark | undefined;
}

/** Marks the end of a batch. The exporter passes it back once it has written the whole batch. */
interface ExportMark {
  /** The offset of the batch's newest entry, or undefined if the batch is empty. */
  readonly offset: AuditOffset | undefined;
  /** The total number of entries that were deleted before they were exported. */
  readonly missed: number;
}

/** A batch of audit entries for the exporter to write. */
export interface ExportBatch {
  /** Oldest first. */
  readonly entries: readonly AuditEntry[];
  /** The number of entries that were deleted before they could be exported. */
  readonly missed: number;
  readonly mark: ExportMark;
}

/**
 * The audit trail. Each operation writes its entry in the same atomic step as its change, and so
 * does the step that records an expiry. An idempotent retry that changes nothing writes no entry.
 * Session activity and the deletion of records are not audited.
 *
 * Each stream of each partition is limited in length and age. When a stream is full, the store
 * picks the caller with the most entries, then that caller's tenant with the most, and evicts its
 * oldest entry. A flood therefore evicts its own entries, not those of quieter callers.
 */
export interface AuditTrail {
  /**
   * Appends at most `DENIED_BATCH_MAX` denied calls. Rejects with an error from `store-error.ts`.
   */
  appendDenied(partition: number, calls: readonly DeniedCall[]): Promise<void>;
  /** Reads at most `limit` entries that match, newest first. */
  read(query: AuditQuery): Promise<AuditPage>;
  /** Reads the expiries of all tenants after an offset, oldest first. */
  readExpiries(query: ExpiryQuery): Promise<ExpiryRead>;
  /**
   * Returns the oldest entries that have not been exported. Each is returned until an exporter
   * confirms it, which gives at-least-once delivery. Returns undefined if there are none, or if
   * another exporter has claimed the stream.
   */
  export(step: ExportStep): Promise<ExportBatch | undefined>;
}

/*
 * The digests by which an audit trail counts the entries of callers and owners. An owner is one
 * caller in one tenant. `share_of` in `server/lua/lib/trail.lua` computes the same digests.
 */

export function callerDigest(caller: string): string {
  return digest(caller);
}

/** Returns the digest of an entry's owner. */
export function ownerOf({ caller, tenantId }: { caller: string; tenantId: string }): string {
  return digest(`${Buffer.byteLength(caller)}:${caller}${tenantId}`);
}

function digest(text: string): string {
  return hash("sha1", text).slice(0, 16);
}
