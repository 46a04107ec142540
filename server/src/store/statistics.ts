/*
 * The counts that a store keeps of each day (UTC), in each partition, for all tenants together and
 * for each. Both stores keep them under these names:
 *
 *   created, rejected   sessions that were made, and that a limit of sessions refused
 *   ended:<cause>       by the reason of a revocation, the outcome of an expiry, or `unknown`
 *   lasted              the durations of those that ended, in whole seconds, added up
 *   lasted:<bucket>     their number in each bucket of `AGE_BOUNDS_SECONDS`
 *   from:<hour>         the sessions without an end before the first change of an hour
 *   peak:<hour>         the most of them in it. An hour without a change has neither
 */

/** The length of a day, in ms. */
export const DAY_MS = 86_400_000;

/** The length of an hour, in ms. */
export const HOUR_MS = 3_600_000;

/** The days for which statistics are kept, today included: a month. */
export const STATISTICS_DAYS_MAX = 31;

/**
 * The tenants that have statistics of their own, in one partition on one day. An issuer of every
 * tenant can make up any number; the others count in the total alone.
 */
export const STATISTICS_TENANTS_MAX = 1_000;

/** The upper bounds of the buckets of durations, from a minute to a week. One more has the rest. */
export const AGE_BOUNDS_SECONDS: readonly number[] = [
  60, 300, 900, 1_800, 3_600, 14_400, 43_200, 86_400, 604_800,
];

/** The names of the counts of these buckets. */
export const LASTED_BUCKETS = [...AGE_BOUNDS_SECONDS, Infinity].map((_, at) => `lasted:${at}`);

/** Counts by their names. One that is missing is 0. */
export type Counts = ReadonlyMap<string, number>;

/** A read of the days from one on, up to today. */
export interface StatisticsQuery {
  readonly partition: number;
  /** Empty: all tenants together. */
  readonly tenantId: string;
  /** In days since the Unix epoch. */
  readonly firstDay: number;
  /** 1 to `STATISTICS_DAYS_MAX`. */
  readonly days: number;
}

/** One day of one partition. */
interface DayCounts {
  readonly counts: Counts;
  /** The different subjects that got a session; in Redis an estimate (HyperLogLog). */
  readonly subjects: number;
  /** True if more tenants came than have statistics of their own. */
  readonly isCrowded: boolean;
}

/** Some days of one partition. */
export interface PartitionStatistics {
  /** The sessions without a written end, now. */
  readonly counted: number;
  /** The same without those that a cutoff of the whole tenant has ended. */
  readonly active: number;
  /** The different subjects of all the days. */
  readonly subjects: number;
  /** Oldest first. */
  readonly days: readonly DayCounts[];
}

/** Adds counts to a sum. */
export function addCounts(sum: Map<string, number>, counts: Counts): Map<string, number> {
  for (const [name, count] of counts) sum.set(name, (sum.get(name) ?? 0) + count);
  return sum;
}
