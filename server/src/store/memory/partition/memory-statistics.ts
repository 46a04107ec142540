import {
  addCounts,
  AGE_BOUNDS_SECONDS,
  type Counts,
  DAY_MS,
  HOUR_MS,
  LIFETIME_BUCKETS,
  type PartitionStatistics,
  STATISTICS_DAYS_MAX,
  STATISTICS_TENANTS_MAX,
  type StatisticsQuery,
} from "../../statistics.ts";
import type { MemoryRecord, RecordedEnd } from "./memory-record.ts";
import type { TenantCounts } from "./tenant-counts.ts";

/**
 * The maximum number of distinct subjects counted per partition and day. The limit is needed
 * because the memory store keeps every subject's key in a set.
 */
const DAY_SUBJECTS_MAX = 10_000;

interface Tally {
  readonly counts: Map<string, number>;
  readonly subjects: Set<string>;
}

interface Day {
  /** The tallies by tenant key. The empty key holds the total of all tenants. */
  readonly tallies: Map<string, Tally>;
  hasTooManyTenants: boolean;
}

/** An event to count. The tenant's session count has already changed by `change`. */
interface CountedEvent {
  readonly tenantKey: string;
  readonly counts: Counts;
  readonly change: -1 | 0 | 1;
  readonly subjectKey?: string | undefined;
}

/**
 * The statistics of one partition, per day and in total. `lua/lib/statistics.lua` is the Redis
 * equivalent.
 */
export class MemoryStatistics {
  readonly lifetimes = new Map(["lasted", ...LIFETIME_BUCKETS].map((name) => [name, 0]));
  peak = 0;
  expired = 0;
  reaped = 0;
  readonly #days = new Map<number, Day>();
  readonly #sessions: TenantCounts;

  constructor(sessions: TenantCounts) {
    this.#sessions = sessions;
  }

  /** Counts a new session. */
  countCreation({ tenantKey, subjectKey }: MemoryRecord, nowMs: number): void {
    this.peak = Math.max(this.peak, this.#sessions.total);
    this.#count({ tenantKey, subjectKey, counts: new Map([["created", 1]]), change: 1 }, nowMs);
  }

  /** Counts a creation that was rejected by a session limit. */
  countRejection(tenantKey: string, nowMs: number): void {
    this.#count({ tenantKey, counts: new Map([["rejected", 1]]), change: 0 }, nowMs);
  }

  /**
   * Counts the end of a session. The duration of a replaced session is not counted, because the
   * user continues in its successor.
   */
  countEnd(record: MemoryRecord, { outcome, end, revision }: RecordedEnd, nowMs: number): void {
    const counts = new Map<string, number>();
    if (end.reason !== "replaced") {
      const seconds = Math.max(0, Math.floor((end.atMs - record.createdAtMs) / 1_000));
      const bucket = AGE_BOUNDS_SECONDS.filter((bound) => seconds > bound).length;
      addCounts(this.lifetimes, counts.set("lasted", seconds).set(`lasted:${bucket}`, 1));
    }
    if (revision === undefined) this.expired += 1;
    counts.set(`ended:${revision === undefined ? outcome : end.reason}`, 1);
    this.#count({ tenantKey: record.tenantKey, counts, change: -1 }, nowMs);
  }

  /** Reads one tenant's statistics for a range of days. The empty key selects all tenants. */
  read(
    key: string,
    { firstDay, days }: StatisticsQuery,
  ): Pick<PartitionStatistics, "subjects" | "days"> {
    const all = new Set<string>();
    const read = Array.from({ length: days }, (_, index) => {
      const day = this.#days.get(firstDay + index);
      const { counts, subjects } = day?.tallies.get(key) ?? emptyTally();
      for (const subject of subjects) all.add(subject);
      return {
        counts: new Map(counts),
        subjects: subjects.size,
        hasTooManyTenants: day?.hasTooManyTenants ?? false,
      };
    });
    return { subjects: all.size, days: read };
  }

  #count({ tenantKey, counts, change, subjectKey }: CountedEvent, nowMs: number): void {
    const day = this.#dayOf(Math.floor(nowMs / DAY_MS));
    const hour = Math.floor((nowMs % DAY_MS) / HOUR_MS);
    const hasTenantTally = day.tallies.has(tenantKey) || day.tallies.size <= STATISTICS_TENANTS_MAX;
    day.hasTooManyTenants ||= !hasTenantTally;
    const hasCapacity = (day.tallies.get("")?.subjects.size ?? 0) < DAY_SUBJECTS_MAX;
    for (const key of hasTenantTally ? ["", tenantKey] : [""]) {
      const tally = day.tallies.get(key) ?? emptyTally();
      day.tallies.set(key, tally);
      const live = key === "" ? this.#sessions.total : this.#sessions.totalCount(key);
      const peak = tally.counts.get(`peak:${hour}`);
      if (peak === undefined) tally.counts.set(`from:${hour}`, live - change);
      addCounts(tally.counts, counts).set(`peak:${hour}`, Math.max(peak ?? live - change, live));
      if (subjectKey !== undefined && hasCapacity) tally.subjects.add(subjectKey);
    }
  }

  #dayOf(number: number): Day {
    for (const dayNumber of this.#days.keys()) {
      if (dayNumber > number - STATISTICS_DAYS_MAX) break;
      this.#days.delete(dayNumber);
    }
    const day = this.#days.get(number) ?? {
      tallies: new Map<string, Tally>(),
      hasTooManyTenants: false,
    };
    this.#days.set(number, day);
    return day;
  }
}

function emptyTally(): Tally {
  return { counts: new Map(), subjects: new Set() };
}
