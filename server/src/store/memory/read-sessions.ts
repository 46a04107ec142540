import { keyDigest } from "../../session/partition.ts";
import type { Precondition } from "../commands/common.ts";
import type {
  FindQuery,
  FindStep,
  LabelQuery,
  ListPage,
  ListQuery,
  SessionFilter,
  SubjectScanQuery,
  SubjectScanStep,
} from "../commands/read-sessions.ts";
import type { ReadOptions, SessionRecord } from "../commands/session-record.ts";
import { SESSIONS_PER_STEP } from "../steps.ts";
import type { MemoryPartition } from "./partition/memory-partition.ts";
import { failsPrecondition, type MemoryRecord } from "./partition/memory-record.ts";
import { findLatestRecovered } from "./partition/recovery.ts";
import type { SubjectIndex } from "./partition/session-index.ts";
import { orderOf } from "./update-session.ts";

/** The maximum number of sessions that one step skips because of their tenant or state. */
const SKIPPED_MAX = 500;

/**
 * Runs one step of a search through a partition's sessions, in order of creation. The cursor
 * (`after` and `next`) holds the generation and the number of the last session that was scanned.
 */
export function findSessions(
  partition: MemoryPartition,
  { filter, after, limit }: FindQuery,
): FindStep {
  const nowMs = partition.now();
  const { generation } = partition.log.head;
  const [cursorGeneration, cursorNumber = 0] = (after ?? "").split("-").map(Number);
  let last = cursorGeneration === generation ? cursorNumber : 0;
  let [skipped, read, matched] = [0, 0, 0];
  let next: string | undefined;
  const records: SessionRecord[] = [];
  for (const record of partition.records.values()) {
    if (record.number <= last) continue;
    if (read === SESSIONS_PER_STEP || skipped === SKIPPED_MAX || matched === limit) {
      next = `${generation}-${last}`;
      break;
    }
    last = record.number;
    if (!isCandidate(record, filter)) {
      skipped += 1;
      continue;
    }
    read += 1;
    const snapshot = partition.snapshot(record, nowMs);
    if (!isMatch(snapshot, filter)) continue;
    matched += 1;
    if (limit !== undefined) records.push(snapshot);
  }
  const { tenantId } = filter;
  const tenantSessions =
    tenantId === undefined ? 0 : partition.counts.liveCount(keyDigest(tenantId));
  return { records, read, matched, tenantSessions, next };
}

function isCandidate(record: MemoryRecord, { tenantId, subject, state }: SessionFilter): boolean {
  if (tenantId !== undefined && subject !== undefined && subject !== record.subject) return false;
  const matchesTenant = tenantId === undefined || tenantId === record.tenantId;
  return matchesTenant && (state !== "active" || record.ended === undefined);
}

function isMatch(snapshot: SessionRecord, { state, createdBeforeMs, dataContains }: SessionFilter) {
  return (
    (state === undefined || state === snapshot.state) &&
    (createdBeforeMs === undefined || snapshot.createdAtMs < createdBeforeMs) &&
    dataContains.every((bytes) => snapshot.data.includes(bytes))
  );
}

/** Reads the record of a session, live or ended. */
export function readSession(
  partition: MemoryPartition,
  sessionId: string,
  {
    precondition,
    history,
    privateData,
    latest,
  }: ReadOptions & { readonly precondition: Precondition | undefined },
): SessionRecord | undefined {
  const record = partition.records.get(sessionId);
  if (record === undefined || failsPrecondition(record, precondition)) return undefined;
  const read = latest === true ? findLatestRecovered(partition, record) : record;
  return {
    ...partition.snapshot(read, partition.now()),
    ...(history === true && { history: read.history }),
    ...(privateData === true && { privateData: read.privateData }),
  };
}

/** Checks whether an unexpired idempotency record exists. */
export function hasRequest(partition: MemoryPartition, key: string): boolean {
  return partition.requests.has(key, partition.now());
}

/**
 * Reads one page of a subject's live sessions. It scans at most `limit` ids, so the page is shorter
 * if some of those sessions have ended.
 */
export function listSessions(partition: MemoryPartition, query: ListQuery): ListPage {
  const index = partition.indexOf(keyDigest(query.tenantId, query.subject));
  const { after, changedCount, hasReachedLimit } = skipFinished(partition, index, query);
  if (hasReachedLimit) return { records: [], next: after, changedCount };
  const { records, next } = listIndex(partition, index, { ...query, after });
  const listed = records.filter(({ state }) => query.includesEnded === true || state === "active");
  return { records: listed, next, ...(query.skips && { changedCount }) };
}

/** Moves a query's cursor past the sessions that it skips, as `lua/lib/change_progress.lua` does. */
function skipFinished(
  partition: MemoryPartition,
  index: SubjectIndex | undefined,
  { skips, after }: ListQuery,
): { after: ListQuery["after"]; changedCount: number; hasReachedLimit: boolean } {
  const skipped = { after, changedCount: 0, hasReachedLimit: false };
  if (skips === undefined || index === undefined) return skipped;
  const entries = index.after(after, skips.limit);
  for (const entry of entries) {
    const orders = skips.keys.map((key) => orderOf(partition, `${entry.sessionId} ${key}`));
    const hasEnded = partition.records.get(entry.sessionId)?.ended !== undefined;
    if (hasEnded || orders.some((order) => order < skips.order)) return skipped;
    skipped.after = entry;
    if (orders.includes(skips.order)) skipped.changedCount += 1;
  }
  return { ...skipped, hasReachedLimit: entries.length === skips.limit };
}

/** Reads one page of the live and ended sessions that have a label. */
export function listLabeled(partition: MemoryPartition, query: LabelQuery): ListPage {
  return listIndex(partition, partition.labels.get(query.labelDigest), query);
}

function listIndex(
  partition: MemoryPartition,
  index: SubjectIndex | undefined,
  query: Pick<ListQuery, "limit" | "after">,
): ListPage {
  const nowMs = partition.now();
  const entries = index?.after(query.after, query.limit) ?? [];
  const records = entries.flatMap(({ sessionId }) => {
    const record = partition.records.get(sessionId);
    return record === undefined ? [] : [partition.snapshot(record, nowMs)];
  });
  const last = entries.at(-1);
  const isLastPage = last === undefined || index?.after(last, 1).length === 0;
  return {
    records,
    next: isLastPage ? undefined : last,
  };
}

/**
 * Runs one step of a scan for a subject's stored sessions. As in a search, the cursor holds the
 * generation and the number of the last session that was returned.
 */
export function scanSubject(
  partition: MemoryPartition,
  { tenantId, subject, archivedWith, after = "" }: SubjectScanQuery,
): SubjectScanStep {
  if (archivedWith !== undefined) {
    return { sessionIds: [], archived: partition.archive.find(archivedWith), next: undefined };
  }
  const { generation } = partition.log.head;
  const [cursorGeneration, number = 0] = after.split("-").map(Number);
  const last = cursorGeneration === generation ? number : 0;
  const sessionIds: string[] = [];
  for (const record of partition.records.values()) {
    if (record.number <= last || record.subject !== subject || record.tenantId !== tenantId)
      continue;
    if (sessionIds.push(record.sessionId) === SESSIONS_PER_STEP) {
      return { sessionIds, archived: [], next: `${generation}-${record.number}` };
    }
  }
  return { sessionIds, archived: [], next: undefined };
}
