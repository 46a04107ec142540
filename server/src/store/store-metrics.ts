import type { AuditStream } from "./audit-trail.ts";
import type { Counts } from "./statistics.ts";

/**
 * The number of sessions per partition whose idle time is sampled. That takes a fraction of a
 * millisecond.
 */
export const IDLE_SAMPLES_MAX = 32;

export interface PartitionSize {
  readonly partition: number;
  /**
   * The number of sessions that are not yet marked as ended. It includes expired sessions until the
   * reaper reaches them, and those covered by a cutoff until the sweeper does.
   */
  readonly liveSessions: number;
  /** The number of stored session records, whether live or ended. */
  readonly storedSessions: number;
  /** The total number of sessions that have been marked as expired in this partition. */
  readonly expiredSessions: number;
  /** The number of events that the revocation log currently retains. */
  readonly logEvents: number;
  /**
   * How far the partition's time is ahead of the store's clock, in ms. A positive value means that
   * the clock was set back, and that the authority instances are keeping time instead.
   */
  readonly clockAheadMs: number;
  /** The highest number of simultaneously live sessions that the partition has had. */
  readonly peakSessions: number;
  /** The total number of records that the reaper has deleted. */
  readonly reapedSessions: number;
  /** The total number of anonymous sessions that were deleted to free memory. */
  readonly evictedSessions?: number;
  /** How long the most overdue session has been waiting for the reaper, in ms. */
  readonly reaperLagMs: number;
  /**
   * A histogram of the lifetimes of all ended sessions, with the counter names from
   * `statistics.ts`.
   */
  readonly lifetimes: Counts;
  /** The time since the last activity for a sample of the live sessions, in ms. */
  readonly idleSamplesMs: readonly number[];
  /** The number of ended sessions that are waiting to be written to the archive. */
  readonly archiveWaiting: number;
  /**
   * The memory use and limit of the Redis node that holds the partition. A limit of 0 means no
   * limit.
   */
  readonly memory: { readonly usedBytes: number; readonly limitBytes: number } | undefined;
  /** The streams of the audit trail. */
  readonly audit: readonly AuditSize[];
}

/** The size of one stream of the audit trail, and how many of its entries were dropped. */
export interface AuditSize {
  readonly stream: AuditStream;
  readonly entries: number;
  /** The age of the oldest entry in ms, or 0 if the stream is empty. */
  readonly oldestAgeMs: number;
  /** The total number of entries that were evicted before their retention ended. */
  readonly evicted: number;
  /** The total number of entries that were deleted before they were exported. */
  readonly missed: number;
}

/** The health of a store, as this authority instance sees it. */
export interface StoreHealth {
  readonly isConnected: boolean;
  /** The number of partitions whose log has been verified, so that they can serve calls. */
  readonly openPartitions: number;
  /** For each partition, how long it has been unable to serve calls, in ms, or 0 if it can. */
  readonly unavailableMs: readonly number[];
  /**
   * The total weight of the calls that await a reply. A call weighs 1 per session that it handles.
   */
  readonly outstanding: number;
  /** The number of disconnects and cluster topology changes since startup. */
  readonly disconnects: number;
  /** The number of events since startup that the store lost and this instance remembered. */
  readonly eventsLost: number;
  /**
   * The number of lost events that this instance replayed. It excludes events that were already
   * replayed or would have had no effect.
   */
  readonly eventsReplayed: number;
  /**
   * The names of the doctor's checks that failed in the latest run and make the store unsafe for
   * sessions.
   */
  readonly failedChecks: readonly string[];
  /** The kinds of evidence, from the last hour, that the store went back to older data. */
  readonly rollbackEvidence?: readonly RollbackEvidence[];
  /** True if the instance can serve, but is a voter that is about to start voting. */
  readonly isJoining?: boolean;
  /** Undefined if the store has no revocation journal. */
  readonly journal?: JournalHealth | undefined;
  /** Undefined if the store never evicts history for lack of memory. */
  readonly historyShortfall?: HistoryShortfall;
  /** Undefined if the store cannot be replicated. */
  readonly redundancy?: Redundancy;
}

/** The Redis replicas and Sentinels. A number is undefined if it is unknown or does not apply. */
export interface Redundancy {
  /** The lowest number of any primary. */
  readonly replicasInSync: number | undefined;
  /** The sum over all primaries. */
  readonly replicasMissing: number | undefined;
  readonly sentinelsAnswering: number | undefined;
  readonly sentinelsMissing: number | undefined;
}

/** The bytes that each class of audit entries will lack for its retention, at its current rate. */
export type HistoryShortfall = Readonly<Record<"security" | "routine", number>>;

/** The kinds of evidence that a store went back to older data. `LossReport` explains them. */
export const ROLLBACK_EVIDENCE = [
  "lost",
  "restored",
  "elsewhere",
  "returned",
  "journal",
  "restarted",
  "client",
] as const;

export type RollbackEvidence = (typeof ROLLBACK_EVIDENCE)[number];

export interface JournalHealth {
  /** The size of its files at the latest check. */
  readonly bytes: number;
  /** True if it may lack an event that a restore would need. */
  readonly isIncomplete: boolean;
  /** The Unix time, in ms, up to which it may lack events. It is 0 if the journal is complete. */
  readonly lossUntilMs: number;
}

/**
 * The result of a command to the store.
 *
 * - `ok`: the command succeeded.
 * - `refused`: the store rejected it and applied nothing.
 * - `unknown`: there was no reply, or the reply does not show whether it was applied.
 */
export type CommandResult = "ok" | "refused" | "unknown";

/**
 * Records the result and latency of a store command. It runs on the hot path, so it must be fast
 * and must not throw.
 */
export type CommandMeter = (name: string, result: CommandResult, durationMs: number) => void;
