import type { SubjectScanQuery, SubjectScanStep } from "../commands/scan-subject.js";
import { STEP_SESSIONS } from "../in-steps.js";
import type { MemoryPartition } from "./partition/memory-partition.js";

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
    if (sessionIds.push(record.sessionId) === STEP_SESSIONS) {
      return { sessionIds, archived: [], next: `${generation}-${record.number}` };
    }
  }
  return { sessionIds, archived: [], next: undefined };
}
