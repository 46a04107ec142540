import { keyDigest } from "../../session/partition.js";
import type { ListPage, ListQuery } from "../commands/list-sessions.js";
import type { MemoryPartition } from "./partition/memory-partition.js";

/**
 * Reads one page of a subject's live sessions. It scans at most `limit` ids, so the page is shorter
 * if some of those sessions have ended.
 */
export function listSessions(partition: MemoryPartition, query: ListQuery): ListPage {
  const nowMs = partition.now();
  const index = partition.indexOf(keyDigest(query.tenantId, query.subject));
  const entries = index?.after(query.after, query.limit) ?? [];
  const records = entries.flatMap(({ sessionId }) => {
    const record = partition.records.get(sessionId);
    const shown = record && partition.show(record, nowMs);
    return shown?.state === "active" ? [shown] : [];
  });
  const last = entries.at(-1);
  const isLastPage = last === undefined || index?.after(last, 1).length === 0;
  return {
    records,
    next: isLastPage ? undefined : last,
  };
}
