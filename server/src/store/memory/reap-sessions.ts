import { nextDeadlineMs } from "../../session/rules/liveness.js";
import type { MemoryPartition } from "./partition/memory-partition.js";
import { isRecoverable, type MemoryRecord, retainedUntilMs } from "./partition/memory-record.js";
import { retainedForChainMs } from "./partition/recovery.js";

/**
 * Checks at most `limit` sessions that are due in the reaper's queue, deletes those whose retention
 * has ended, and reschedules the others. Returns the number of sessions checked or the number of
 * expired audit entries dropped, whichever is larger.
 */
export function reapSessions(partition: MemoryPartition, limit: number): number {
  const nowMs = partition.now();
  let looked = 0;
  while (looked < limit) {
    const sessionId = partition.queue.firstDue(nowMs);
    const record = sessionId === undefined ? undefined : partition.records.get(sessionId);
    if (record === undefined) {
      break;
    }
    looked += 1;
    reapOne(partition, record, nowMs);
  }
  partition.requests.forgetExpired(nowMs);
  partition.importMappings.forgetExpired(nowMs, limit);
  partition.providerLogins.forgetExpired(nowMs, limit);
  partition.providerLogouts.forgetExpired(nowMs, limit);
  const expired = partition.audit.trim(nowMs, limit);
  partition.log.age(nowMs);
  partition.cutoffs.dropSetBefore(nowMs - partition.lifeMaxMs);
  return Math.max(looked, expired);
}

function reapOne(partition: MemoryPartition, record: MemoryRecord, nowMs: number): void {
  const verdict = partition.judge(record, nowMs);
  if (verdict.kind === "live") {
    partition.schedule(record, nextDeadlineMs(record));
    return;
  }
  const retainedMs = retainedUntilMs(record, verdict);
  if (record.ended === undefined) {
    if (isRecoverable(record, verdict, nowMs)) {
      partition.schedule(record, Math.min(retainedMs, record.absoluteDeadlineMs));
      return;
    }
    partition.settle(record, verdict);
  }
  const untilMs =
    nowMs < retainedMs ? retainedMs : (retainedForChainMs(partition, record, nowMs) ?? retainedMs);
  if (nowMs >= untilMs) {
    partition.delete(record);
    partition.statistics.reaped += 1;
  } else {
    partition.schedule(record, untilMs);
  }
}
