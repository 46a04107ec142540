import type { EraseResult } from "../commands/erase-session.js";
import type { MemoryPartition } from "./partition/memory-partition.js";

/** Deletes an ended session's record, and its copy in the archive's queue. */
export function eraseSession(partition: MemoryPartition, sessionId: string): EraseResult {
  const record = partition.records.get(sessionId);
  if (record !== undefined && record.ended === undefined) {
    const verdict = partition.judge(record, partition.now());
    if (verdict.kind === "live" || verdict.revision === undefined) return "not-ended";
    partition.archive.skipping(() => {
      partition.settle(record, verdict);
    });
  }
  partition.archive.remove(sessionId);
  if (record === undefined) return "absent";
  partition.delete(record);
  return "erased";
}
