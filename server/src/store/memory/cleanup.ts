import { nextDeadlineMs } from "../../session/rules/liveness.ts";
import type { EraseResult, SweepResult } from "../commands/cleanup.ts";
import type { MemoryPartition } from "./partition/memory-partition.ts";
import { isRecoverable, type MemoryRecord, retainedUntilMs } from "./partition/memory-record.ts";
import { retainedForChainMs } from "./partition/recovery.ts";

/** The maximum number of sessions that one sweep step checks, which keeps each step short. */
export const SWEEP_MAX = 25;

/** Requests a sweep over all sessions. If one is already in progress, another follows it. */
export function beginSweep(partition: MemoryPartition): void {
  const { pendingSweep } = partition;
  partition.pendingSweep = {
    walk: pendingSweep?.walk ?? partition.records.values(),
    isStarted: pendingSweep?.isStarted ?? false,
    needsRerun: pendingSweep?.isStarted ?? false,
  };
}

/** Runs one step of the sweep that marks the sessions covered by a cutoff as revoked. */
export function sweepSessions(partition: MemoryPartition, pauseMs: number): SweepResult {
  const { pendingSweep } = partition;
  if (pendingSweep === undefined) {
    return { swept: 0, nextInMs: undefined };
  }
  partition.pendingSweep = { ...pendingSweep, isStarted: true };
  let swept = 0;
  for (let scanned = 0; scanned < SWEEP_MAX; scanned += 1) {
    const next = pendingSweep.walk.next();
    if (next.done === true) {
      partition.pendingSweep = undefined;
      if (pendingSweep.needsRerun) beginSweep(partition);
      break;
    }
    swept += sweepRecords(partition, [next.value]);
  }
  return { swept, nextInMs: partition.pendingSweep === undefined ? undefined : pauseMs };
}

/** Marks the records that a cutoff covers as revoked, and returns their number. */
export function sweepRecords(partition: MemoryPartition, records: readonly MemoryRecord[]): number {
  const nowMs = partition.now();
  let swept = 0;
  for (const record of records) {
    const verdict = partition.statusOf(record, nowMs);
    if (record.ended === undefined && verdict.kind === "dead" && verdict.revision !== undefined) {
      partition.markEnded(record, verdict);
      swept += 1;
    }
  }
  return swept;
}

/** Deletes an ended session's record, and its copy in the archive's queue. */
export function eraseSession(partition: MemoryPartition, sessionId: string): EraseResult {
  const record = partition.records.get(sessionId);
  if (record !== undefined && record.ended === undefined) {
    const verdict = partition.statusOf(record, partition.now());
    if (verdict.kind === "live" || verdict.revision === undefined) return "not-ended";
    partition.archive.withoutArchiving(() => {
      partition.markEnded(record, verdict);
    });
  }
  partition.archive.remove(sessionId);
  if (record === undefined) return "absent";
  partition.delete(record);
  return "erased";
}

/**
 * Checks at most `limit` sessions that are due in the reaper's queue, deletes those whose retention
 * has ended, and reschedules the others. Returns the number of sessions checked or the number of
 * expired audit entries dropped, whichever is larger.
 */
export function reapSessions(partition: MemoryPartition, limit: number): number {
  const nowMs = partition.now();
  let scanned = 0;
  while (scanned < limit) {
    const sessionId = partition.reapQueue.firstDue(nowMs);
    const record = sessionId === undefined ? undefined : partition.records.get(sessionId);
    if (record === undefined) {
      break;
    }
    scanned += 1;
    reapOne(partition, record, nowMs);
  }
  partition.requests.forgetExpired(nowMs);
  partition.importMappings.forgetExpired(nowMs, limit);
  partition.moveMarks.forgetExpired(nowMs);
  partition.providerLogins.forgetExpired(nowMs, limit);
  partition.providerLogouts.forgetExpired(nowMs, limit);
  partition.changeOrders.forgetExpired(nowMs, limit);
  const expired = partition.audit.trim(nowMs, limit);
  partition.log.trimExpired(nowMs);
  partition.cutoffs.dropSetBefore(nowMs - partition.lifetimeMaxMs);
  return Math.max(scanned, expired);
}

function reapOne(partition: MemoryPartition, record: MemoryRecord, nowMs: number): void {
  const verdict = partition.statusOf(record, nowMs);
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
    partition.markEnded(record, verdict);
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
