import { keyDigest } from "../../session/partition.ts";
import { AUDIT_STREAMS } from "../audit-trail.ts";
import type { SetIncidentCommand, SetIncidentResult } from "../incident.ts";
import type { PartitionStatistics, StatisticsQuery } from "../statistics.ts";
import { IDLE_SAMPLES_MAX, type PartitionSize } from "../store-metrics.ts";
import { activeIncident, type MemoryPartition } from "./partition/memory-partition.ts";

/**
 * Sets or ends the incident mode, unless the partition has already applied a call of the same or a
 * higher rank. The result has the rank of the call that is in effect.
 */
export function setIncident(
  partition: MemoryPartition,
  command: SetIncidentCommand,
): SetIncidentResult {
  const nowMs = partition.now();
  const storedRank = partition.incident.rank;
  const rank = command.leads ? Math.max(nowMs, storedRank + 1, command.rank) : command.rank;
  if (rank > storedRank) {
    const { maxStalenessMs, stopCaching, stopCreating, lastsMs } = command;
    const mode = { maxStalenessMs, stopCaching, stopCreating, endsAtMs: nowMs + lastsMs };
    partition.incident = { mode: lastsMs > 0 ? mode : undefined, rank };
    const { eventId, reasonAdmin } = command;
    partition.appendAudit(command.audit, { eventId, reasonAdmin }, nowMs);
  }
  const leftMs = activeIncident(partition.incident, nowMs)?.leftMs;
  return {
    endsAtMs: leftMs === undefined ? undefined : nowMs + leftMs,
    leaseMaxMs: partition.leaseMaxMs,
    rank: partition.incident.rank,
  };
}

/** Reads the session counts and daily statistics of a tenant, or of all if `tenantId` is empty. */
export function readStatistics(
  { counts, statistics }: MemoryPartition,
  query: StatisticsQuery,
): PartitionStatistics {
  if (query.tenantId === "") {
    return { counted: counts.total, active: counts.total, ...statistics.read("", query) };
  }
  const key = keyDigest(query.tenantId);
  return {
    counted: counts.totalCount(key),
    active: counts.liveCount(key),
    ...statistics.read(key, query),
  };
}

/** Collects a partition's sizes and counters for the metrics. */
export function measurePartition(partition: MemoryPartition): PartitionSize {
  const { statistics } = partition;
  const nowMs = partition.now();
  const stride = Math.ceil(partition.records.size / IDLE_SAMPLES_MAX);
  return {
    partition: partition.partition,
    liveSessions: partition.counts.total,
    storedSessions: partition.records.size,
    expiredSessions: statistics.expired,
    evictedSessions: 0,
    logEvents: partition.log.size,
    clockAheadMs: partition.aheadMs,
    peakSessions: statistics.peak,
    reapedSessions: statistics.reaped,
    reaperLagMs: Math.max(0, nowMs - partition.reapQueue.firstAtMs),
    lifetimes: new Map(statistics.lifetimes),
    idleSamplesMs: [...partition.records.values()]
      .filter(({ ended }, index) => index % stride === 0 && ended === undefined)
      .map(({ lastSeenAtMs }) => nowMs - lastSeenAtMs),
    archiveWaiting: partition.archive.size,
    memory: undefined,
    audit: AUDIT_STREAMS.map((stream) => partition.audit.measure(stream, nowMs)),
  };
}
