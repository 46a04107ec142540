import type { AuditStream } from "./audit-trail.js";
import type { Counts } from "./statistics.js";

/** The sessions of a partition whose idleness a measurement looks at: a fraction of a millisecond. */
export const IDLE_SAMPLES_MAX = 32;

/** The size of one partition of a store. */
export interface PartitionSize {
  readonly partition: number;
  /**
   * Sessions without a written end. One that a deadline ended counts until it is reaped, one that
   * a cutoff ended until it is settled.
   */
  readonly liveSessions: number;
  /** Sessions with a record, live or ended. */
  readonly keptSessions: number;
  /** Sessions whose expiry was written since the data began. */
  readonly expiredSessions: number;
  /** Events the log still has. */
  readonly logEvents: number;
  /**
   * The ms by which the partition's time is ahead of the store's clock. More than 0: that
   * clock was set back, and the replicas carry the time on.
   */
  readonly aheadMs: number;
  /** The most live sessions at once, since the data began. */
  readonly peakSessions: number;
  /** Records that the reaper deleted since the data began. */
  readonly reapedSessions: number;
  /** The time for which the session that is due first has waited for the reaper, in ms. */
  readonly reaperLagMs: number;
  /** The durations of sessions since the data began, under the names of `statistics.ts`. */
  readonly lasted: Counts;
  /** The ms since the last use, of a sample of the live sessions. */
  readonly idleSamplesMs: readonly number[];
  /** Ended sessions that wait to be written to the archive. */
  readonly archiveWaiting: number;
  /** The bytes of the Redis that has the partition; a limit of 0 is none. */
  readonly memory: { readonly usedBytes: number; readonly limitBytes: number } | undefined;
  /** The streams of the audit trail. */
  readonly audit: readonly AuditSize[];
}

/** The size of one stream of the audit trail, and what became of older entries. */
export interface AuditSize {
  readonly stream: AuditStream;
  readonly entries: number;
  /** The age of the oldest entry, in ms; 0 where there is none. */
  readonly oldestAgeMs: number;
  /** Entries that made room for others before their retention was over, since the data began. */
  readonly displaced: number;
  /** Entries that went before an export had written them out, since the data began. */
  readonly missed: number;
}

/** The condition of a store, as this replica sees it. */
export interface StoreCondition {
  readonly isConnected: boolean;
  /** Partitions that are answered for. */
  readonly openPartitions: number;
  /** The time for which calls have not been served, for each partition, in ms. 0: they are. */
  readonly unservedMs: readonly number[];
  /** The weight of calls that were sent and not answered: a session that one is about weighs 1. */
  readonly outstanding: number;
  /** Times a connection broke or changed hands since the start. */
  readonly breaks: number;
  /** Events that the store had lost and this replica remembered, since the start. */
  readonly eventsLost: number;
  /** Those of them that had to be replayed: nobody else had yet, and they would end something. */
  readonly eventsReasserted: number;
  /** The doctor's checks for which no session is to be trusted to the store, as seen last. */
  readonly unfitChecks: readonly string[];
}

/**
 * The result of a command to the store.
 *
 * - `ok`: it was answered.
 * - `refused`: the store said no, and applied nothing.
 * - `unknown`: there was no answer, or one from which the effect is not known.
 */
export type CommandResult = "ok" | "refused" | "unknown";

/** Measures the commands of a store. On the hot path: it has to be fast and may not throw. */
export type MeterCommand = (name: string, result: CommandResult, durationMs: number) => void;
