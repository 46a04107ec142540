import { keyDigest } from "../../session/partition.js";
import type { PartitionStatistics, StatisticsQuery } from "../statistics.js";
import type { MemoryPartition } from "./partition/memory-partition.js";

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
    counted: counts.countedOf(key),
    active: counts.liveOf(key),
    ...statistics.read(key, query),
  };
}
