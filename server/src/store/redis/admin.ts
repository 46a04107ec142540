import { PARTITION_COUNT } from "../../session/partition.ts";
import { AUDIT_STREAMS } from "../audit-trail.ts";
import type { SetIncidentCommand, SetIncidentResult } from "../incident.ts";
import {
  LIFETIME_BUCKETS,
  type PartitionStatistics,
  STATISTICS_TENANTS_MAX,
  type StatisticsQuery,
} from "../statistics.ts";
import { IDLE_SAMPLES_MAX, type PartitionSize } from "../store-metrics.ts";
import type { ScriptRunner } from "./connection/script-runner.ts";
import { tenantDigest } from "./scripts/keys.ts";
import { readCounts, ReplyList } from "./scripts/reply.ts";

/** Sets the incident mode of a partition. */
export async function setIncident(
  runner: ScriptRunner,
  command: SetIncidentCommand,
): Promise<SetIncidentResult> {
  const { partition } = command;
  const reply = new ReplyList(
    await runner.run("set_incident", {
      partition,
      attempt: "set the incident mode",
      keys: [runner.keys.head(partition)],
      args: [
        JSON.stringify({
          lasts: command.lastsMs,
          staleness: command.maxStalenessMs,
          caching: command.stopCaching,
          creating: command.stopCreating,
          rank: command.rank,
          leads: command.leads,
          event: command.eventId,
          ...runner.auditArgument(command.audit, command.reasonAdmin),
        }),
      ],
    }),
  );
  runner.state.incidents.record(partition, { rank: reply.number(2), mode: reply.text(3) });
  await runner.state.waitForJournalFlush?.();
  const endsAtMs = reply.number(0);
  return {
    endsAtMs: endsAtMs === 0 ? undefined : endsAtMs,
    leaseMaxMs: reply.number(1),
    rank: reply.number(2),
  };
}

/** Reads the daily statistics of one partition. */
export async function readStatistics(
  runner: ScriptRunner,
  { partition, tenantId, firstDay, days }: StatisticsQuery,
): Promise<PartitionStatistics> {
  const reply = new ReplyList(
    await runner.run("read_statistics", {
      partition,
      attempt: "read statistics",
      weight: days,
      keys: [runner.keys.head(partition)],
      args: [firstDay, days, tenantId === "" ? "" : tenantDigest(tenantId)],
    }),
  );
  const counted = Math.max(0, reply.number(0));
  return {
    counted,
    active: Math.max(0, counted - reply.number(1)),
    subjects: reply.number(2),
    days: Array.from({ length: days }, (_, index) => {
      const day = reply.list(3 + index);
      return {
        hasTooManyTenants: day.number(0) > STATISTICS_TENANTS_MAX,
        subjects: day.number(1),
        counts: new Map([...readCounts(day.list(2))].filter(([name]) => name !== "tenants")),
      };
    }),
  };
}

/** Returns the size of every partition, omitting those that cannot be read. */
export async function measurePartitions(runner: ScriptRunner): Promise<readonly PartitionSize[]> {
  const partitions = Array.from({ length: PARTITION_COUNT }, (_, partition) => partition);
  const replies = await Promise.allSettled(
    partitions.map(async (partition) => await measurePartition(runner, partition)),
  );
  return replies.flatMap((reply) => (reply.status === "fulfilled" ? [reply.value] : []));
}

async function measurePartition(runner: ScriptRunner, partition: number): Promise<PartitionSize> {
  const reply = await runner.run("measure_partition", {
    partition,
    attempt: "read the size of a partition",
    keys: [runner.keys.head(partition)],
    args: [IDLE_SAMPLES_MAX, "peak", "reaped", "evicted", "lasted", ...LIFETIME_BUCKETS],
  });
  const counts = new ReplyList(reply);
  const fields = readCounts(counts.list(6));
  const [memory, idle] = [counts.list(8), counts.list(9)];
  return {
    partition,
    liveSessions: counts.number(0),
    storedSessions: counts.number(1),
    expiredSessions: counts.number(2),
    logEvents: counts.number(3),
    clockAheadMs: counts.number(4),
    peakSessions: fields.get("peak") ?? 0,
    reapedSessions: fields.get("reaped") ?? 0,
    evictedSessions: fields.get("evicted") ?? 0,
    lifetimes: new Map([...fields].filter(([name]) => name.startsWith("lasted"))),
    reaperLagMs: counts.number(7),
    memory: { usedBytes: memory.number(0), limitBytes: memory.number(1) },
    idleSamplesMs: Array.from({ length: idle.length }, (_, position) => idle.number(position)),
    archiveWaiting: counts.number(10),
    audit: AUDIT_STREAMS.map((stream, position) => {
      const trail = counts.list(5).list(position);
      return {
        stream,
        entries: trail.number(0),
        oldestAgeMs: trail.number(1),
        evicted: trail.number(2),
        missed: trail.number(3),
      };
    }),
  };
}
