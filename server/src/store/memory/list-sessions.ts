import { keyDigest } from "../../session/partition.js";
import type { LabelQuery, ListPage, ListQuery } from "../commands/list-sessions.js";
import type { MemoryPartition } from "./partition/memory-partition.js";
import type { SubjectIndex } from "./partition/subject-index.js";

/**
 * Reads one page of a subject's live sessions. It scans at most `limit` ids, so the page is shorter
 * if some of those sessions have ended.
 */
export function listSessions(partition: MemoryPartition, query: ListQuery): ListPage {
  const index = partition.indexOf(keyDigest(query.tenantId, query.subject));
  const { records, next } = listIndex(partition, index, query);
  return { records: records.filter(({ state }) => state === "active"), next };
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
    return record === undefined ? [] : [partition.show(record, nowMs)];
  });
  const last = entries.at(-1);
  const isLastPage = last === undefined || index?.after(last, 1).length === 0;
  return {
    records,
    next: isLastPage ? undefined : last,
  };
}
