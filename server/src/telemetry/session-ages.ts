import type { Histogram } from "@opentelemetry/sdk-metrics";

import { PARTITION_COUNT } from "../session/partition.ts";
import { addCounts, AGE_BOUNDS_SECONDS, LIFETIME_BUCKETS } from "../store/statistics.ts";
import type { PartitionSize } from "../store/store-metrics.ts";
import type { Sample } from "./metrics-snapshot.ts";

/*
 * Sums the session age statistics over all partitions. If a partition is unreachable, no sum is
 * reported, because a partial sum would look like a counter reset.
 */

/** Estimates the live sessions by their idle time, in cumulative buckets. */
export function idleBuckets(sizes: readonly PartitionSize[]): Sample[] {
  if (sizes.length < PARTITION_COUNT) return [];
  return [...AGE_BOUNDS_SECONDS, Infinity].map((seconds): Sample => {
    let sessions = 0;
    for (const { idleSamplesMs, liveSessions } of sizes) {
      const samplesInBucket = idleSamplesMs.filter((idleMs) => idleMs <= 1_000 * seconds).length;
      if (samplesInBucket > 0) sessions += (liveSessions * samplesInBucket) / idleSamplesMs.length;
    }
    return [Math.round(sessions), seconds === Infinity ? "+Inf" : String(seconds)];
  });
}

/**
 * Returns the histogram of ended sessions' lifetimes, or an empty array if a partition is missing.
 */
export function durationBuckets(sizes: readonly PartitionSize[]): Histogram[] {
  if (sizes.length < PARTITION_COUNT) return [];
  const all = sizes.map(({ lifetimes }) => lifetimes).reduce(addCounts, new Map<string, number>());
  const counts = LIFETIME_BUCKETS.map((name) => all.get(name) ?? 0);
  const count = counts.reduce((sum, value) => sum + value, 0);
  return [
    {
      buckets: { boundaries: [...AGE_BOUNDS_SECONDS], counts },
      count,
      sum: all.get("lasted") ?? 0,
    },
  ];
}
