import {
  type PartitionStatistics,
  STATISTICS_TENANTS_MAX,
  type StatisticsQuery,
} from "../statistics.js";
import type { RedisLink } from "./connection/redis-link.js";
import { readCounts, ReplyList } from "./scripts/reply.js";

/** Reads the daily statistics of one partition. */
export async function readStatistics(
  link: RedisLink,
  { partition, tenantId, firstDay, days }: StatisticsQuery,
): Promise<PartitionStatistics> {
  const reply = new ReplyList(
    await link.run("read_statistics", {
      partition,
      attempt: "read statistics",
      weight: days,
      keys: [link.keys.head(partition)],
      args: [firstDay, days, tenantId === "" ? "" : link.keys.tenant(tenantId)],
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
        isCrowded: day.number(0) > STATISTICS_TENANTS_MAX,
        subjects: day.number(1),
        counts: new Map([...readCounts(day.list(2))].filter(([name]) => name !== "tenants")),
      };
    }),
  };
}
