import type { SettleResult } from "../commands/settle-sessions.js";
import type { MemoryPartition } from "./partition/memory-partition.js";
import type { MemoryRecord } from "./partition/memory-record.js";

/** The maximum number of sessions that one sweep step checks, which keeps each step short. */
export const SETTLE_MAX = 25;

/** Requests a sweep over all sessions. If one is already in progress, another follows it. */
export function beginSettling(partition: MemoryPartition): void {
  const { settling } = partition;
  partition.settling = {
    walk: settling?.walk ?? partition.records.values(),
    hasBegun: settling?.hasBegun ?? false,
    again: settling?.hasBegun ?? false,
  };
}

/** Runs one step of the sweep that marks the sessions covered by a cutoff as revoked. */
export function settleSessions(partition: MemoryPartition, pauseMs: number): SettleResult {
  const { settling } = partition;
  if (settling === undefined) {
    return { settled: 0, nextInMs: undefined };
  }
  partition.settling = { ...settling, hasBegun: true };
  let settled = 0;
  for (let looked = 0; looked < SETTLE_MAX; looked += 1) {
    const next = settling.walk.next();
    if (next.done === true) {
      partition.settling = undefined;
      if (settling.again) beginSettling(partition);
      break;
    }
    settled += settleEnded(partition, [next.value]);
  }
  return { settled, nextInMs: partition.settling === undefined ? undefined : pauseMs };
}

/** Marks the records that a cutoff covers as revoked, and returns their number. */
export function settleEnded(partition: MemoryPartition, records: readonly MemoryRecord[]): number {
  const nowMs = partition.now();
  let settled = 0;
  for (const record of records) {
    const verdict = partition.judge(record, nowMs);
    if (record.ended === undefined && verdict.kind === "dead" && verdict.revision !== undefined) {
      partition.settle(record, verdict);
      settled += 1;
    }
  }
  return settled;
}
