import {
  type FindSessionsRequest,
  type FindSessionsResponse,
  type Session,
  SessionState,
} from "@coatcheck/proto";

import type { Keyring } from "../../session/cipher.ts";
import { ceilMillis } from "../../session/codec/convert.ts";
import { encodeFilter, matchesFilter } from "../../session/codec/search-filter.ts";
import { PARTITION_COUNT, subjectPartition } from "../../session/partition.ts";
import { decryptSessionData } from "../../store/codec/encrypted-data.ts";
import { sessionOf } from "../../store/codec/session-codec.ts";
import type { FindStep } from "../../store/commands/read-sessions.ts";
import type { SessionRecord } from "../../store/commands/session-record.ts";
import type { SessionStore } from "../../store/session-store.ts";
import { fitPage, SESSIONS_PER_STEP } from "../../store/steps.ts";
import type { AdmittedCall } from "../pipeline/admitted-call.ts";
import { FIND_RULES } from "../validation/admin-rules.ts";
import { decodePageToken, enforceRules, invalidPageToken } from "../validation/field-rules.ts";

/*
 * FindSessions scans all sessions, one partition at a time. An index would slow every login for a
 * request that is made a few times a year. A search for one subject of one tenant scans only that
 * subject's partition, and reads only that subject's records. It does not use the subject's index,
 * which lacks ended sessions.
 *
 * Each step scans a few sessions and takes under a millisecond in Redis. Steps run sequentially, so
 * other calls are served in between. A page ends after a bounded number of steps, and its token
 * holds the scan position.
 */

const PAGE_SIZE_DEFAULT = 50;

/** The maximum number of scan steps per page, which takes a few milliseconds in Redis. */
const STEPS_MAX = 32;

/** A page ends after the step that exceeds this size, or before one that does not fit. */
const PAGE_BYTES = 2_000_000;

const STATES: Readonly<Partial<Record<SessionState, SessionRecord["state"]>>> = {
  [SessionState.ACTIVE]: "active",
  [SessionState.REVOKED]: "revoked",
  [SessionState.EXPIRED]: "expired",
};

/** A position in the scan. */
interface SearchCursor {
  readonly partition: number;
  /** Undefined at the start of a partition. */
  readonly after: string | undefined;
  /** Earlier pages have covered the partition's sessions up to this id. */
  readonly afterId?: string | undefined;
}

/** Reads a page of a search. */
export async function findSessions(
  { store, keyring }: { readonly store: Pick<SessionStore, "find">; readonly keyring: Keyring },
  request: FindSessionsRequest,
  call: Pick<AdmittedCall, "check">,
): Promise<FindSessionsResponse> {
  enforceRules(FIND_RULES, request);
  const { tenantId, subject, createdBefore } = request;
  const filter = {
    tenantId: tenantId === "" ? undefined : tenantId,
    subject: subject === "" ? undefined : subject,
    state: STATES[request.state],
    createdBeforeMs: createdBefore && ceilMillis(createdBefore),
    dataContains: encodeFilter(request),
  };
  const pageSize = request.pageSize === 0 ? PAGE_SIZE_DEFAULT : request.pageSize;
  const hasAddress = request.ipAddress !== "";
  // The store cannot filter by address, so a small limit would also shorten every step.
  const limitMin = hasAddress ? SESSIONS_PER_STEP : 1;
  const sessions: Session[] = [];
  const unreadableSessionIds: string[] = [];
  let bytes = 0;
  const { first, end } = partitionsOf(request);
  let cursor = parsePageToken(request.pageToken);
  if (cursor.partition < first) cursor = { partition: first, after: undefined };
  for (let step = 0; step < STEPS_MAX && cursor.partition < end; step += 1) {
    call.check();
    const limit = Math.max(limitMin, pageSize - sessions.length);
    const found = await store.find({ ...cursor, filter, limit });
    const { records, next, isFull } = fitStep(found, cursor, bytes);
    for (const record of records) {
      bytes += record.data.length;
      const stored = sessionOf(record);
      if (!matchesFilter(stored, request)) continue;
      // Return a session even if it cannot be decrypted, because revoking it needs no key.
      const data = decryptSessionData(keyring, record);
      if (data === undefined) unreadableSessionIds.push(record.sessionId);
      sessions.push(data === undefined ? stored : sessionOf({ ...record, data }));
    }
    cursor = next;
    if (isFull || sessions.length >= pageSize || bytes > PAGE_BYTES) break;
  }
  const partitionsLeft = Math.max(0, end - cursor.partition);
  return {
    sessions,
    nextPageToken: partitionsLeft === 0 ? "" : formatPageToken(cursor),
    partitionsLeft,
    unreadableSessionIds,
    addressParsed: hasAddress ? true : undefined,
  };
}

/** Returns the records of a step that go into a page with `usedBytes`, and the cursor after them. */
function fitStep(found: FindStep, cursor: SearchCursor, usedBytes: number) {
  const records = found.records.filter(({ sessionId }) => sessionId > (cursor.afterId ?? ""));
  const isFull = fitPage(records, usedBytes).length < records.length;
  if (isFull && usedBytes > 0) return { records: [], next: cursor, isFull };
  if (found.next !== undefined) return { records, next: { ...cursor, after: found.next }, isFull };
  if (!isFull)
    return { records, next: { partition: cursor.partition + 1, after: undefined }, isFull };
  // Redis returns a small sorted set in one scan, so only an id can divide it.
  const first = fitPage(records.sort((a, b) => (a.sessionId < b.sessionId ? -1 : 1)));
  return { records: first, next: { ...cursor, afterId: first.at(-1)?.sessionId }, isFull };
}

/** Returns the range of partitions that can have a match. `end` is exclusive. */
function partitionsOf({ tenantId, subject }: FindSessionsRequest): { first: number; end: number } {
  if (tenantId === "" || subject === "") return { first: 0, end: PARTITION_COUNT };
  const first = subjectPartition(tenantId, subject);
  return { first, end: first + 1 };
}

const PAGE_TOKEN = /^(\d{1,2})\.((?:\d{1,16}-(\d{1,20}))?)(?:\.(\w{24}))?$/;
const CURSORS = 2n ** 64n;

/** Encodes a scan position as a page token. */
export function formatPageToken({ partition, after = "", afterId }: SearchCursor): string {
  const suffix = afterId === undefined ? "" : `.${afterId}`;
  return Buffer.from(`${partition}.${after}${suffix}`).toString("base64url");
}

/** Parses a page token. It is only a scan position, so forging one grants no access. */
export function parsePageToken(text: string): SearchCursor {
  if (text === "") {
    return { partition: 0, after: undefined };
  }
  const [, partition, after, cursor = "0", afterId] = PAGE_TOKEN.exec(decodePageToken(text)) ?? [];
  if (
    partition === undefined ||
    Number(partition) >= PARTITION_COUNT ||
    BigInt(cursor) >= CURSORS
  ) {
    throw invalidPageToken();
  }
  return { partition: Number(partition), after: after === "" ? undefined : after, afterId };
}
