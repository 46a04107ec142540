/*
 * Each partition keeps daily (UTC) counters, both in total and per tenant. Both stores use these
 * names:
 *
 *   created, rejected   sessions that were created, and that a session limit rejected
 *   ended:<cause>       ended sessions, by revocation reason, expiry outcome or `unknown`
 *   lasted              the total lifetime of the ended sessions, in whole seconds
 *   lasted:<bucket>     the number of ended sessions in each bucket of `AGE_BOUNDS_SECONDS`
 *   from:<hour>         the sessions not marked as ended before the hour's first change
 *   peak:<hour>         the highest number of such sessions during the hour
 *
 * An hour without any change has neither `from` nor `peak`.
 */

export const DAY_MS = 86_400_000;

export const HOUR_MS = 3_600_000;

/** The days for which statistics are kept, today included: a month. */
export const STATISTICS_DAYS_MAX = 31;

/**
 * The maximum number of tenants with their own statistics per partition and day. A caller with
 * access to all tenants can invent any number, so further tenants count only in the total.
 */
export const STATISTICS_TENANTS_MAX = 1_000;

/**
 * The upper bounds of the lifetime histogram's buckets, from a minute to a week. A final bucket
 * holds longer lifetimes.
 */
export const AGE_BOUNDS_SECONDS: readonly number[] = [
  60, 300, 900, 1_800, 3_600, 14_400, 43_200, 86_400, 604_800,
];

/** The counter names of the lifetime histogram's buckets. */
export const LIFETIME_BUCKETS = [...AGE_BOUNDS_SECONDS, Infinity].map((_, at) => `lasted:${at}`);

/** Counters by name. A missing counter is 0. */
export type Counts = ReadonlyMap<string, number>;

/** A request for the statistics of consecutive days, starting at `firstDay`. */
export interface StatisticsQuery {
  readonly partition: number;
  /** The tenant, or an empty string for the total of all tenants. */
  readonly tenantId: string;
  /** The first day to read, in days since the Unix epoch. */
  readonly firstDay: number;
  /** The number of days to read, from 1 to `STATISTICS_DAYS_MAX`. */
  readonly days: number;
}

interface DayCounts {
  readonly counts: Counts;
  /** The number of distinct subjects that got a session. In Redis it is a HyperLogLog estimate. */
  readonly subjects: number;
  /** True if the day had more tenants than `STATISTICS_TENANTS_MAX`. */
  readonly hasTooManyTenants: boolean;
}

/** The statistics of one partition for the requested days. */
export interface PartitionStatistics {
  /** The current number of sessions that are not marked as ended. */
  readonly counted: number;
  /** `counted` minus the sessions that a tenant-wide cutoff has revoked. */
  readonly active: number;
  /** The number of distinct subjects across all requested days. */
  readonly subjects: number;
  /** Oldest first. */
  readonly days: readonly DayCounts[];
}

export function addCounts(sum: Map<string, number>, counts: Counts): Map<string, number> {
  for (const [name, count] of counts) sum.set(name, (sum.get(name) ?? 0) + count);
  return sum;
}
