import {
  type GetStatsRequest,
  type GetStatsResponse,
  type PeriodStats,
  RevocationReason,
} from "@coatcheck/proto";

import { millisToDuration, millisToTimestamp } from "../../session/codec/convert.ts";
import { PARTITION_COUNT } from "../../session/partition.ts";
import {
  addCounts,
  AGE_BOUNDS_SECONDS,
  type Counts,
  DAY_MS,
  HOUR_MS,
  LIFETIME_BUCKETS,
  type PartitionStatistics,
} from "../../store/statistics.ts";
import type { Store } from "../../store/store.ts";
import type { AdmittedCall } from "../pipeline/admitted-call.ts";

/*
 * Sums the statistics of all partitions for GetStats. Each subject belongs to one partition, so
 * counts of unique subjects can be summed too. Partitions peak at different times, so their peaks
 * are summed per hour, and the highest hourly sum is reported.
 */

const HOURS = DAY_MS / HOUR_MS;

/**
 * Returns the statistics of the last `days` days, including today. The whole call fails if any
 * partition is unreachable.
 */
export async function readPeriod(
  store: Pick<Store, "readStatistics" | "now">,
  { tenantId, days }: GetStatsRequest,
  call: Pick<AdmittedCall, "check">,
): Promise<Pick<GetStatsResponse, "activeSessions" | "period" | "days">> {
  const firstDay = Math.floor(store.now() / DAY_MS) - days + 1;
  const parts: PartitionStatistics[] = [];
  for (let partition = 0; partition < PARTITION_COUNT; partition += 1) {
    call.check();
    parts.push(await store.readStatistics({ partition, tenantId, firstDay, days }));
  }
  const hourly = parts.map(hourlyPeaks);
  const peaks = Array.from({ length: days * HOURS }, (_, hour) =>
    sum(hourly.map((partitionPeaks) => partitionPeaks[hour])),
  );
  function span(from: number, until: number, subjects: number): PeriodStats {
    const read = parts.flatMap((part) => part.days.slice(from, until));
    return {
      ...toWireCounts(
        read.map(({ counts }) => counts).reduce(addCounts, new Map<string, number>()),
      ),
      from: millisToTimestamp((firstDay + from) * DAY_MS),
      peakSessions: BigInt(Math.max(0, ...peaks.slice(from * HOURS, until * HOURS))),
      uniqueSubjects: BigInt(subjects),
      partial:
        tenantId !== "" && read.some((day) => day.hasTooManyTenants && day.counts.size === 0),
    };
  }
  return {
    activeSessions: BigInt(sum(parts.map(({ active }) => active))),
    period: span(0, days, sum(parts.map(({ subjects }) => subjects))),
    days: Array.from({ length: days }, (_, day) =>
      span(day, day + 1, sum(parts.map((part) => part.days[day]?.subjects))),
    ),
  };
}

/**
 * Returns a partition's peak session count for each hour. An hour without changes has no stored
 * peak, so it takes the count with which the next hour began.
 */
function hourlyPeaks({ counted, days }: PartitionStatistics): readonly number[] {
  const latestFirst: number[] = [];
  let sessionCount = counted;
  for (const { counts } of days.toReversed()) {
    for (let hour = HOURS - 1; hour >= 0; hour -= 1) {
      latestFirst.push(counts.get(`peak:${hour}`) ?? sessionCount);
      sessionCount = counts.get(`from:${hour}`) ?? sessionCount;
    }
  }
  return latestFirst.reverse();
}

function toWireCounts(
  counts: Counts,
): Omit<PeriodStats, "from" | "peakSessions" | "uniqueSubjects" | "partial"> {
  function count(name: string): bigint {
    return BigInt(counts.get(name) ?? 0);
  }
  const lifetimeCount = sum(LIFETIME_BUCKETS.map((name) => counts.get(name)));
  const averageMs = Math.round((1_000 * (counts.get("lasted") ?? 0)) / lifetimeCount);
  return {
    created: count("created"),
    rejected: count("rejected"),
    ended: BigInt(sum([...counts].map(([name, value]) => (name.startsWith("ended:") ? value : 0)))),
    revoked: Object.entries(RevocationReason)
      .map(([name, reason]) => ({
        reason,
        count: count(`ended:${name.toLowerCase().replaceAll("_", "-")}`),
      }))
      .filter((revoked) => revoked.count > 0n),
    expiredIdle: count("ended:expired-idle"),
    expiredAbsolute: count("ended:expired-absolute"),
    averageDuration: lifetimeCount === 0 ? undefined : millisToDuration(averageMs),
    durations: LIFETIME_BUCKETS.map((name, bucket) => {
      const seconds = AGE_BOUNDS_SECONDS[bucket];
      const upTo = seconds === undefined ? undefined : millisToDuration(1_000 * seconds);
      return { upTo, count: count(name) };
    }),
  };
}

function sum(numbers: readonly (number | undefined)[]): number {
  return numbers.reduce<number>((total, number) => total + (number ?? 0), 0);
}
