import {
  addCounts,
  AGE_BOUNDS_SECONDS,
  type Counts,
  DAY_MS,
  HOUR_MS,
  LASTED_BUCKETS,
  type PartitionStatistics,
  STATISTICS_DAYS_MAX,
  STATISTICS_TENANTS_MAX,
  type StatisticsQuery,
} from "../../statistics.js";
import type { MemoryRecord, RecordedEnd } from "./memory-record.js";
import type { TenantCounts } from "./tenant-counts.js";

/** The subjects that the memory store tells apart in one partition on one day: it keeps each. */
const DAY_SUBJECTS_MAX = 10_000;

interface Tally {
  readonly counts: Map<string, number>;
  readonly subjects: Set<string>;
}

interface Day {
  /** By the key of a tenant; the empty one is all together. */
  readonly tallies: Map<string, Tally>;
  isCrowded: boolean;
}

/** A thing to count, after the number of its tenant's sessions has moved by `change`. */
interface Happening {
  readonly tenantKey: string;
  readonly counts: Counts;
  readonly change: -1 | 0 | 1;
  readonly subjectKey?: string | undefined;
}

/** The counts of one partition, by day and since its beginning. Its twin is lib/statistics.lua. */
export class MemoryStatistics {
  readonly lasted = new Map(["lasted", ...LASTED_BUCKETS].map((name) => [name, 0]));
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

  /** Counts a creation that a limit of sessions refused. */
  countRejection(tenantKey: string, nowMs: number): void {
    this.#count({ tenantKey, counts: new Map([["rejected", 1]]), change: 0 }, nowMs);
  }

  /** Counts an end. A session that was replaced goes on in another, so its duration says nothing. */
  countEnd(record: MemoryRecord, { outcome, end, revision }: RecordedEnd, nowMs: number): void {
    const counts = new Map<string, number>();
    if (end.reason !== "replaced") {
      const seconds = Math.max(0, Math.floor((end.atMs - record.createdAtMs) / 1_000));
      const bucket = AGE_BOUNDS_SECONDS.filter((bound) => seconds > bound).length;
      addCounts(this.lasted, counts.set("lasted", seconds).set(`lasted:${bucket}`, 1));
    }
    if (revision === undefined) this.expired += 1;
    counts.set(`ended:${revision === undefined ? outcome : end.reason}`, 1);
    this.#count({ tenantKey: record.tenantKey, counts, change: -1 }, nowMs);
  }

  /** Reads some days of a tenant, or with the empty key of all. */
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
        isCrowded: day?.isCrowded ?? false,
      };
    });
    return { subjects: all.size, days: read };
  }

  #count({ tenantKey, counts, change, subjectKey }: Happening, nowMs: number): void {
    const day = this.#dayOf(Math.floor(nowMs / DAY_MS));
    const hour = Math.floor((nowMs % DAY_MS) / HOUR_MS);
    const hasOwn = day.tallies.has(tenantKey) || day.tallies.size <= STATISTICS_TENANTS_MAX;
    day.isCrowded ||= !hasOwn;
    const hasRoom = (day.tallies.get("")?.subjects.size ?? 0) < DAY_SUBJECTS_MAX;
    for (const key of hasOwn ? ["", tenantKey] : [""]) {
      const tally = day.tallies.get(key) ?? emptyTally();
      day.tallies.set(key, tally);
      const live = key === "" ? this.#sessions.total : this.#sessions.countedOf(key);
      const peak = tally.counts.get(`peak:${hour}`);
      if (peak === undefined) tally.counts.set(`from:${hour}`, live - change);
      addCounts(tally.counts, counts).set(`peak:${hour}`, Math.max(peak ?? live - change, live));
      if (subjectKey !== undefined && hasRoom) tally.subjects.add(subjectKey);
    }
  }

  #dayOf(number: number): Day {
    for (const old of this.#days.keys()) {
      if (old > number - STATISTICS_DAYS_MAX) break;
      this.#days.delete(old);
    }
    const day = this.#days.get(number) ?? { tallies: new Map<string, Tally>(), isCrowded: false };
    this.#days.set(number, day);
    return day;
  }
}

function emptyTally(): Tally {
  return { counts: new Map(), subjects: new Set() };
}
