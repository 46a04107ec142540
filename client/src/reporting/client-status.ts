import type { Added } from "../base/added.js";
import { ageMs, type Instant } from "../base/instant.js";
import type { Revision } from "../base/revision.js";
import type { ValidationCache } from "../cache/validation-cache.js";
import type { NotedFailure } from "../freshness/failure-report.js";
import { partitionFreshness, type Freshness } from "../freshness/freshness.js";
import type { RevocationWatch } from "../freshness/revocation-watch.js";
import type { ValidationCounters } from "../validating/validation-counters.js";

/** A snapshot of a client's state and counters, for health checks and tests. */
export interface ClientStatus extends Added<{
  /** The number of tenants whose sessions can be cached, or `"*"` for all tenants. */
  readonly coveredTenants: number | "*";
  /** The sessions that the client tracks for `onEnded` listeners. */
  readonly awaitedEnds: {
    /** The number of sessions that are being tracked. */
    readonly sessions: number;
    /**
     * The number of sessions that were dropped without notification because too many were
     * tracked.
     */
    readonly dropped: number;
  };
}> {
  /** `fresh` if all partitions are fresh, `cold` if all are cold, and `jeopardy` otherwise. */
  readonly state: Freshness;
  /** The current staleness bound, in milliseconds. */
  readonly maxStalenessMs: number;
  /** The id of the authority's deployment. It is empty until the first response. */
  readonly deploymentId: string;
  /** Whether the watch stream is open. */
  readonly isStreaming: boolean;
  /**
   * The time since the last Sync response or stream message, in milliseconds, or `undefined` before
   * the first. A small value does not prove that the cache is up to date; use `state` for that.
   */
  readonly silentForMs: number | undefined;
  /** The last failure of a Sync or the watch stream, even if the client has since recovered. */
  readonly lastFailure?: LastFailure | undefined;
  /** The number of cached sessions. */
  readonly entries: number;
  /** The number of sessions that the cache remembers as revoked. */
  readonly tombstones: number;
  /** The number of validations that are waiting for the authority. */
  readonly inFlight: number;
  /** The number of connections whose session is being watched with `follow`. */
  readonly followers: number;
  /** The state of each of the 16 partitions of the revocation log. */
  readonly partitions: readonly PartitionStatus[];
  /** Cache hits, misses, Syncs and other totals since the client was created. */
  readonly counters: StatusCounters;
}

/** The most recent failure of a Sync or the watch stream. */
export interface LastFailure extends Pick<NotedFailure, "call" | "cause"> {
  /** The time since the failure, in milliseconds. */
  readonly ageMs: number;
}

/** The client's state for one partition of the revocation log. */
export interface PartitionStatus {
  /** The partition, from 0 to 15. */
  readonly partition: number;
  /**
   * Whether the partition's lease is valid (`fresh`), has expired (`jeopardy`), or the client has
   * no log position yet (`cold`).
   */
  readonly state: Freshness;
  /** The client's position in the partition's log, or `undefined` while the partition is cold. */
  readonly applied: Revision | undefined;
  /**
   * The age of the partition's lease, in milliseconds. It is `undefined` without a lease, and
   * `Infinity` if the wall clock has jumped back since the lease began.
   */
  readonly leaseAgeMs: number | undefined;
}

type RefusalCounter = "refusalsReported" | "refusalsDropped";

/** A client's totals since it was created. */
export interface StatusCounters
  extends
    Readonly<Omit<ValidationCounters, RefusalCounter>>,
    Added<Readonly<Pick<ValidationCounters, RefusalCounter>>> {
  /** The number of Syncs sent, including those that failed. */
  readonly syncs: number;
  /** The number of Syncs that failed. */
  readonly syncFailures: number;
  /** The number of watch streams that were opened. */
  readonly streamsOpened: number;
  /** The number of watch streams that ended or failed to open. */
  readonly streamsEnded: number;
  /**
   * The number of partition resets, by cause. After a reset, the client revalidates the partition's
   * cached sessions.
   */
  readonly resets: Readonly<Record<string, number>>;
  /**
   * The number of sessions that the cache accepted after their revocation, before the revocation
   * event arrived.
   */
  readonly lateAccepts: number;
  /**
   * The longest time from a revocation to such a late cache hit, in milliseconds. It compares the
   * wall clocks of the session store and this machine, so it includes their skew.
   */
  readonly lateAcceptAgeMaxMs: number;
}

/** The components that `readStatus` reads. */
interface StatusParts {
  readonly cache: ValidationCache;
  readonly watch: RevocationWatch;
  readonly counters: ValidationCounters;
  readonly inFlight: number;
  readonly followers: number;
  readonly awaitedEnds: ClientStatus["awaitedEnds"];
}

/** Returns a snapshot of the client's status at `now`. */
export function readStatus(parts: StatusParts, now: Instant): ClientStatus {
  const { cache, watch, counters } = parts;
  const { lastHeardAt, lateAccepts } = cache;
  return {
    state: watch.state(),
    maxStalenessMs: watch.boundMs,
    deploymentId: watch.deploymentId,
    coveredTenants: watch.coverage.count,
    isStreaming: watch.isStreaming,
    silentForMs: lastHeardAt && ageMs(lastHeardAt, now),
    lastFailure: watch.lastFailure && readFailure(watch.lastFailure, now),
    entries: cache.size,
    tombstones: cache.tombstoneCount,
    inFlight: parts.inFlight,
    followers: parts.followers,
    awaitedEnds: parts.awaitedEnds,
    partitions: cache.partitions.map((state, partition) => ({
      partition,
      state: partitionFreshness(state, now),
      applied: state.applied,
      leaseAgeMs: state.lease && ageMs(state.lease.sentAt, now),
    })),
    counters: {
      ...counters,
      fillsRefused: { ...counters.fillsRefused },
      discarded: { ...counters.discarded },
      ...watch.counters,
      resets: { ...watch.counters.resets },
      lateAccepts: lateAccepts.count,
      lateAcceptAgeMaxMs: lateAccepts.ageMaxMs,
    },
  };
}

function readFailure({ call, cause, at }: NotedFailure, now: Instant): LastFailure {
  return { call, cause, ageMs: ageMs(at, now) };
}
