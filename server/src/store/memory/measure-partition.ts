import { AUDIT_STREAMS } from "../audit-trail.js";
import { IDLE_SAMPLES_MAX, type PartitionSize } from "../store-measure.js";
import type { MemoryPartition } from "./partition/memory-partition.js";

/** Collects a partition's sizes and counters for the metrics. */
export function measurePartition(partition: MemoryPartition): PartitionSize {
  const { statistics } = partition;
  const nowMs = partition.now();
  const stride = Math.ceil(partition.records.size / IDLE_SAMPLES_MAX);
  return {
    partition: partition.partition,
    liveSessions: partition.counts.total,
    keptSessions: partition.records.size,
    expiredSessions: statistics.expired,
    logEvents: partition.log.size,
    aheadMs: partition.aheadMs,
    peakSessions: statistics.peak,
    reapedSessions: statistics.reaped,
    reaperLagMs: Math.max(0, nowMs - partition.queue.firstAtMs),
    lasted: new Map(statistics.lasted),
    idleSamplesMs: [...partition.records.values()]
      .filter(({ ended }, index) => index % stride === 0 && ended === undefined)
      .map(({ lastSeenAtMs }) => nowMs - lastSeenAtMs),
    archiveWaiting: partition.archive.size,
    memory: undefined,
    audit: AUDIT_STREAMS.map((stream) => partition.audit.measure(stream, nowMs)),
  };
}
