import type { AuditEvent, ListAuditEventsRequest, ListAuditEventsResponse } from "@coatcheck/proto";

import {
  floorMillis,
  millisToTimestamp,
  toWireEntity,
  toWireReason,
  toWireRevision,
} from "../../session/codec/convert.ts";
import { PARTITION_COUNT, partitionOf, subjectPartition } from "../../session/partition.ts";
import {
  AUDIT_SCAN_MAX,
  type AuditEntry,
  type AuditOffset,
  type AuditQuery,
  type AuditTrail,
  isRoutine,
  ROUTINE_STREAMS,
} from "../../store/audit-trail.ts";
import type { AdmittedCall } from "../pipeline/admitted-call.ts";
import { LIST_AUDIT_RULES } from "../validation/admin-rules.ts";
import { decodePageToken, enforceRules, invalidPageToken } from "../validation/field-rules.ts";

/*
 * ListAuditEvents merges the audit streams of each of the 16 partitions, newest first.
 *
 * Entries are totally ordered by time, then by stream, then by offset in the stream. One cursor
 * therefore marks the end of a page across all streams, and the page token encodes it. A routine stream
 * shares its offsets with another, and counts as that one.
 *
 * The store applies the filter, and each read scans a bounded number of entries. The stream that
 * has been read least far back is read next, because no older entry can be returned until it
 * catches up. Reads run sequentially, so other calls are served in between. A page ends after a
 * bounded number of reads, so a short or empty page is not necessarily the last.
 */

const PAGE_SIZE_DEFAULT = 50;

/** The maximum entries scanned per page: a few ms in Redis, in reads of at most 1 ms each. */
const SCAN_MAX = 4_000;

/** The maximum number of entries per read if there is no filter. */
const BATCH_MAX = 100;

/** The audit streams, in the order that breaks ties between entries with the same timestamp. */
const SOURCES = Array.from({ length: PARTITION_COUNT }, (_, partition) =>
  (["audit", "denied", "expired"] as const).map((stream) => ({ partition, stream })),
)
  .flat()
  // Expiry streams come last, so that page tokens from older servers without them stay valid.
  .sort((a, b) => Number(a.stream === "expired") - Number(b.stream === "expired"))
  .map((at, source) => ({ ...at, source }));

/** A position in the merged list. */
interface Cursor extends AuditOffset {
  /** The position of its stream in `SOURCES`. */
  readonly source: number;
}

/** A stream that may have more entries to read. */
interface StreamScan extends Pick<AuditQuery, "partition" | "stream"> {
  readonly source: number;
  /** The oldest position read so far, or undefined before the first read. */
  readonly end: Cursor | undefined;
}

interface ListedEntry extends Cursor {
  readonly entry: AuditEntry;
}

/** Reads a page of the audit trail. */
export async function listAuditEvents(
  trail: Pick<AuditTrail, "read">,
  request: ListAuditEventsRequest,
  call: Pick<AdmittedCall, "check">,
): Promise<ListAuditEventsResponse> {
  enforceRules(LIST_AUDIT_RULES, request);
  const pageSize = request.pageSize === 0 ? PAGE_SIZE_DEFAULT : request.pageSize;
  const start = parsePageToken(request.pageToken);
  let scans = scansOf(request);
  // No entry can be listed until every stream has been read once.
  const scanLimit = Math.min(
    Math.floor(SCAN_MAX / scans.length),
    isFiltered(request) ? AUDIT_SCAN_MAX : Math.min(BATCH_MAX, pageSize + 1),
  );
  const query = {
    filter: request,
    sinceMs: request.since === undefined ? 0 : floorMillis(request.since),
    limit: Math.min(scanLimit, pageSize + 1),
    scanLimit,
  };

  const listed: ListedEntry[] = [];
  let scannedTotal = 0;
  for (;;) {
    const [next, ...others] = scans.toSorted(leastReadFirst);
    const ready = listed.filter((one) => next === undefined || isAtOrNewerThan(one, next.end));
    if (next === undefined || ready.length > pageSize || scannedTotal + scanLimit > SCAN_MAX) {
      return toPage(ready.sort(newestFirst), pageSize, next?.end);
    }
    call.check();
    const { partition, stream, source, end = resumeOffset(start, source) } = next;
    const page = await trail.read({ ...query, partition, stream, before: end });
    const { entries, through, scanned } = page;
    scannedTotal += scanned;
    // Earlier releases write routine entries to the other streams.
    const omitsRoutine = request.excludeRoutine === true && stream !== "denied";
    const wanted = omitsRoutine ? entries.filter((entry) => !isRoutine(entry)) : entries;
    listed.push(...wanted.map((entry) => ({ ...entry.offset, source, entry })));
    scans = through === undefined ? others : [...others, { ...next, end: { ...through, source } }];
  }
}

function isFiltered({ tenantId, subject, sessionId }: ListAuditEventsRequest): boolean {
  return tenantId + subject + sessionId !== "";
}

/**
 * Lists the streams that can contain matches. The changes of a session or subject are all in one
 * partition. Denials are stored in their caller's partition and have no subject.
 */
function scansOf(request: ListAuditEventsRequest): readonly StreamScan[] {
  const { tenantId, subject, sessionId, excludeRoutine = false, excludeDenied = false } = request;
  const partitions = [
    ...(sessionId === "" ? [] : [partitionOf(sessionId)]),
    ...(tenantId === "" || subject === "" ? [] : [subjectPartition(tenantId, subject)]),
  ];
  return SOURCES.filter(({ partition, stream }) =>
    stream === "denied"
      ? subject === "" && !excludeDenied
      : partitions.every((only) => only === partition),
  ).flatMap(({ stream, ...at }) => {
    const streams =
      stream === "denied" || excludeRoutine ? [stream] : [stream, ROUTINE_STREAMS[stream]];
    return streams.map((each) => ({ ...at, stream: each, end: undefined }));
  });
}

/** Orders streams for reading: unread ones first, then the one read least far back. */
function leastReadFirst(a: StreamScan, b: StreamScan): number {
  if (a.end === undefined || b.end === undefined) {
    return Number(a.end !== undefined) - Number(b.end !== undefined);
  }
  return newestFirst(a.end, b.end);
}

function isAtOrNewerThan(listed: Cursor, end: Cursor | undefined): boolean {
  return end !== undefined && newestFirst(listed, end) <= 0;
}

/**
 * Builds a page from sorted entries. `end` is where reading stopped, or undefined if it is done.
 */
function toPage(
  ready: readonly ListedEntry[],
  pageSize: number,
  end: Cursor | undefined,
): ListAuditEventsResponse {
  const cursor = ready.length > pageSize ? ready[pageSize - 1] : end;
  return {
    events: ready.slice(0, pageSize).map(({ entry }) => toWireAuditEvent(entry)),
    nextPageToken: cursor === undefined ? "" : formatPageToken(cursor),
  };
}

/** Converts an entry to its protobuf message. */
function toWireAuditEvent(entry: AuditEntry): AuditEvent {
  return {
    eventId: entry.eventId,
    at: millisToTimestamp(entry.offset.atMs),
    method: entry.method,
    caller: entry.caller,
    origin: entry.origin ?? "",
    tenantId: entry.tenantId,
    subject: entry.subject,
    sessionId: entry.sessionId,
    reason: toWireReason(entry.reason),
    initiatingEntity: toWireEntity(entry.initiatingEntity),
    reasonAdmin: entry.reasonAdmin,
    revision: entry.revision === undefined ? undefined : toWireRevision(entry.revision),
    statusCode: entry.statusCode,
  };
}

/** Returns where to resume a stream. At the cursor's timestamp, earlier streams are finished. */
function resumeOffset(cursor: Cursor | undefined, source: number): AuditOffset | undefined {
  if (cursor === undefined || source === cursor.source) {
    return cursor;
  }
  return source < cursor.source
    ? { atMs: cursor.atMs, order: 0 }
    : { atMs: cursor.atMs + 1, order: 0 };
}

function newestFirst(a: Cursor, b: Cursor): number {
  if (a.atMs !== b.atMs) {
    return b.atMs - a.atMs;
  }
  return a.source === b.source ? b.order - a.order : a.source - b.source;
}

const PAGE_TOKEN = /^(\d{1,15})\.(\d{1,15})\.(\d{1,2})$/;

function formatPageToken({ atMs, order, source }: Cursor): string {
  return Buffer.from(`${atMs}.${order}.${source}`).toString("base64url");
}

// A page token is only a position in the list, so forging one grants no access.
function parsePageToken(text: string): Cursor | undefined {
  if (text === "") {
    return undefined;
  }
  const [, atMs, order, source] = PAGE_TOKEN.exec(decodePageToken(text)) ?? [];
  if (atMs === undefined || Number(source) >= SOURCES.length) {
    throw invalidPageToken();
  }
  return { atMs: Number(atMs), order: Number(order), source: Number(source) };
}
