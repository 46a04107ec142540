import { ageMs, type Instant } from "../base/instant.ts";
import type { Revision } from "../base/revision.ts";
import type { ValidationCache } from "../cache/validation-cache.ts";
import {
  type Freshness,
  partitionFreshness,
  type CacheSynchronizer,
} from "../sync/cache-synchronizer.ts";
import type { NotedFailure } from "../sync/failure-tracker.ts";
import type { ValidationCounters } from "../validation/validation-counters.ts";

/** A snapshot of a client's state and counters, for health checks and tests. */
export interface ClientStatus {
  /**
   * The state of the whole cache. It is `fresh` or `cold` if all 16 partitions are in that state,
   * and `jeopardy` otherwise.
   */
  readonly state: Freshness;
  /** The current staleness bound, in milliseconds. */
  readonly maxStalenessMs: number;
  /** The id of the authority's deployment. It is empty until the first response. */
  readonly deploymentId: string;
  /** Whether the watch stream is open. */
  readonly isStreaming: boolean;
  /**
   * The time since the client last received a response to a Sync request or a message on the watch
   * stream, in milliseconds. It is `undefined` until the first one arrives. A small value does not
   * prove that the cache is up to date; use `state` for that.
   */
  readonly silentForMs: number | undefined;
  /**
   * The last failure of a Sync request or the watch stream, even if the client has since recovered.
   */
  readonly lastFailure: LastFailure | undefined;
  /**
   * The time since the last successful Sync request, in milliseconds, or `undefined` before the
   * first. A success proves that the authority is reachable, accepts this client's credentials and
   * can read its store, even while incident mode has stopped caching.
   */
  readonly syncAgeMs: number | undefined;
  /** The age in milliseconds of the oldest event that a `watch` loop has not handled, or 0. */
  readonly watchLagMs: number;
  /** The number of cached sessions. */
  readonly entries: number;
  /** The number of sessions that the cache remembers as revoked. */
  readonly tombstones: number;
  /** The number of validations that are waiting for the authority. */
  readonly inFlight: number;
  /** The number of connections whose session an adapter or `follow` watches. */
  readonly followers: number;
  /** The state of each of the 16 partitions of the revocation log. */
  readonly partitions: readonly PartitionStatus[];
  /** Cache hits, cache misses, Sync requests and other totals since the client was created. */
  readonly counters: StatusCounters;
  /** The number of tenants whose sessions can be cached, or `"*"` for all tenants. */
  readonly coveredTenants: number | "*";
  /** The sessions that the client tracks for `onEnded` listeners. */
  readonly awaitedEnds: {
    /** The number of sessions that are being tracked. */
    readonly sessions: number;
    /**
     * The number of sessions that the client stopped tracking because it reached its limit.
     * `onEnded` listeners are not called for them.
     */
    readonly dropped: number;
  };
}

/**
 * The most recent failure to get revocations from the authority, by Sync request or watch stream.
 */
export interface LastFailure extends Pick<NotedFailure, "call" | "cause"> {
  /** The time since the failure, in milliseconds. */
  readonly ageMs: number;
}

/** The client's state for one partition of the revocation log. */
export interface PartitionStatus {
  /** The partition, from 0 to 15. */
  readonly partition: number;
  /**
   * The state of the cache for this partition: `fresh` if its cache lease is valid, `jeopardy` if
   * the lease has expired, and `cold` if the client does not yet know its position in the log.
   */
  readonly state: Freshness;
  /**
   * The client's position in the partition's log, or `undefined` until the client has learned that
   * position from the authority.
   */
  readonly applied: Revision | undefined;
  /**
   * The age of the client's cache lease for this partition, in milliseconds. It is `undefined` if
   * the client has no lease, and `Infinity` if the system clock was set back after the lease began.
   */
  readonly leaseAgeMs: number | undefined;
}

/** A client's totals since it was created. */
export interface StatusCounters extends Readonly<ValidationCounters> {
  /** The number of Sync requests (polls for missed revocations) sent, including failed ones. */
  readonly syncs: number;
  /** The number of Sync requests that failed. */
  readonly syncFailures: number;
  /** The number of watch streams that were opened. */
  readonly streamsOpened: number;
  /** The number of watch streams that ended or failed to open. */
  readonly streamsEnded: number;
  /**
   * How often the client could not continue reading a partition's revocation log (a reset), by
   * cause. After a reset, the client validates that partition's cached sessions again.
   */
  readonly resets: Readonly<Record<string, number>>;
  /**
   * The number of sessions that the cache accepted after their revocation, before the revocation
   * event arrived.
   */
  readonly lateAccepts: number;
  /**
   * The longest time from a revocation to a cache hit that still accepted the revoked session, in
   * milliseconds. It compares the wall clocks of the session store and this machine, so it includes
   * their skew.
   */
  readonly lateAcceptAgeMaxMs: number;
}

interface StatusContext {
  readonly cache: ValidationCache;
  readonly synchronizer: CacheSynchronizer;
  readonly counters: ValidationCounters;
  readonly inFlight: number;
  readonly followers: number;
  readonly watchLagMs: number;
  readonly awaitedEnds: ClientStatus["awaitedEnds"];
}

export function readStatus(context: StatusContext, now: Instant): ClientStatus {
  const { cache, synchronizer, counters } = context;
  const { lastContactAt, lateAccepts } = cache;
  return {
    state: synchronizer.state(),
    maxStalenessMs: synchronizer.boundMs,
    deploymentId: synchronizer.deploymentId,
    coveredTenants: synchronizer.coverage.count,
    isStreaming: synchronizer.isStreaming,
    silentForMs: lastContactAt && ageMs(lastContactAt, now),
    syncAgeMs: synchronizer.syncedAt && ageMs(synchronizer.syncedAt, now),
    lastFailure: synchronizer.lastFailure && readFailure(synchronizer.lastFailure, now),
    entries: cache.size,
    tombstones: cache.tombstoneCount,
    inFlight: context.inFlight,
    followers: context.followers,
    watchLagMs: context.watchLagMs,
    awaitedEnds: context.awaitedEnds,
    partitions: cache.partitions.map((state, partition) => ({
      partition,
      state: partitionFreshness(state, now),
      applied: state.appliedRevision,
      leaseAgeMs: state.lease && ageMs(state.lease.sentAt, now),
    })),
    counters: {
      ...counters,
      fillsRefused: { ...counters.fillsRefused },
      discarded: { ...counters.discarded },
      signedSessionsIgnored: { ...counters.signedSessionsIgnored },
      ...synchronizer.counters,
      resets: { ...synchronizer.counters.resets },
      lateAccepts: lateAccepts.count,
      lateAcceptAgeMaxMs: lateAccepts.maxMsAfterRevocation,
    },
  };
}

function readFailure({ call, cause, at }: NotedFailure, now: Instant): LastFailure {
  return { call, cause, ageMs: ageMs(at, now) };
}
