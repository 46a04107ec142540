import { PARTITION_COUNT } from "../../session/partition.js";
import { AUDIT_STREAMS } from "../audit-trail.js";
import { LASTED_BUCKETS } from "../statistics.js";
import { IDLE_SAMPLES_MAX, type PartitionSize } from "../store-measure.js";
import type { RedisLink } from "./connection/redis-link.js";
import { readCounts, ReplyList } from "./scripts/reply.js";

/** Returns the size of every partition, omitting those that cannot be read. */
export async function measurePartitions(link: RedisLink): Promise<readonly PartitionSize[]> {
  const partitions = Array.from({ length: PARTITION_COUNT }, (_, partition) => partition);
  const answers = await Promise.allSettled(
    partitions.map(async (partition) => await measurePartition(link, partition)),
  );
  return answers.flatMap((answer) => (answer.status === "fulfilled" ? [answer.value] : []));
}

async function measurePartition(link: RedisLink, partition: number): Promise<PartitionSize> {
  const reply = await link.run("measure_partition", {
    partition,
    attempt: "read the size of a partition",
    keys: [link.keys.head(partition)],
    args: [IDLE_SAMPLES_MAX, "peak", "reaped", "lasted", ...LASTED_BUCKETS],
  });
  const counts = new ReplyList(reply);
  const fields = readCounts(counts.list(6));
  const [memory, idle] = [counts.list(8), counts.list(9)];
  return {
    partition,
    liveSessions: counts.number(0),
    keptSessions: counts.number(1),
    expiredSessions: counts.number(2),
    logEvents: counts.number(3),
    aheadMs: counts.number(4),
    peakSessions: fields.get("peak") ?? 0,
    reapedSessions: fields.get("reaped") ?? 0,
    lasted: new Map([...fields].filter(([name]) => name.startsWith("lasted"))),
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
        displaced: trail.number(2),
        missed: trail.number(3),
      };
    }),
  };
}
