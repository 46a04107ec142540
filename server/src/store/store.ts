import type { Keyring } from "../session/cipher.ts";
import type { Revision } from "../session/revision.ts";
import type { ArchiveBatch, ArchiveStep } from "./archive.ts";
import type { AuditTrail } from "./audit-trail.ts";
import type { SetIncidentCommand, SetIncidentResult } from "./incident.ts";
import type { RevocationLog } from "./revocation-log.ts";
import type { SessionStore } from "./session-store.ts";
import type { PartitionStatistics, StatisticsQuery } from "./statistics.ts";
import type { CommandMeter, PartitionSize, StoreHealth } from "./store-metrics.ts";

/** A session store with its revocation log and its life-cycle. */
export interface Store {
  readonly kind: "memory" | "redis";
  readonly sessions: SessionStore;
  readonly log: RevocationLog;
  readonly audit: AuditTrail;
  /** True if a failover can go unnoticed, so that new events take the revisions of lost ones. */
  readonly mayReuseRevisions: boolean;
  /**
   * Sets or ends the incident mode of one partition. Every pull of that partition returns the mode.
   */
  setIncident(command: SetIncidentCommand): Promise<SetIncidentResult>;
  /**
   * Returns the oldest ended sessions that are waiting for the archive. Each is returned until an
   * exporter confirms that it was written. Ended sessions are queued only after the first call of
   * this method. Returns undefined if none are waiting, or if another exporter has claimed the
   * partition.
   */
  exportArchive(step: ArchiveStep): Promise<ArchiveBatch | undefined>;
  readStatistics(query: StatisticsQuery): Promise<PartitionStatistics>;
  /**
   * Connects to the store. It also resolves if the store is unreachable, in which case calls fail
   * until it is back.
   */
  start(): Promise<void>;
  /**
   * Returns the id of this deployment's data, which is used to reject log positions from another
   * deployment.
   */
  deploymentId(): Promise<string>;
  health(): StoreHealth;
  /**
   * Returns the lowest reply latency since the previous call of this method, in ms, or 0 if no
   * reply arrived. Revocations are excluded. Each call resets the value, so there must be only one
   * consumer.
   */
  takeMinLatencyMs(): number;
  /**
   * Returns the store's time as this process knows it, in ms since the Unix epoch. If the
   * partitions differ, it is the earliest. All stored timestamps use the store's time.
   */
  now(): number;
  /**
   * Returns each partition's time, or undefined before its first reply. Unlike `now`, it is never
   * before the time at which that partition computed a reply that has arrived.
   */
  partitionTimesMs(): readonly (number | undefined)[];
  /**
   * Waits at most `withinMs` until every online Redis replica has all writes up to the given
   * revisions. It never rejects.
   */
  replicate(revisions: readonly Revision[], withinMs: number): Promise<Replication>;
  /**
   * Returns how long a primary may keep responding after a failover has replaced it, in ms. It is 0
   * if no failover is possible, and Infinity if there is no bound.
   */
  stalePrimaryWindowMs(): number;
  /** Returns the size of each partition, omitting those that do not respond in time. */
  measure(): Promise<readonly PartitionSize[]>;
  /** Returns for each voter whether it is missing, or nothing if the store does not vote. */
  missingVoters?(): Promise<readonly boolean[]>;
  /** Closes all connections. Calls in flight fail. */
  close(): Promise<void>;
}

/** The options of both stores. */
export interface StoreOptions {
  /**
   * The staleness bound L, in ms. The store raises its recorded maximum (`head.lmax`) to this value
   * before any lease is granted.
   */
  readonly maxStalenessMs: number;
  /** The number of events that each partition's revocation log retains. */
  readonly logRetention: number;
  /** The time that revocation events are kept, in ms. @default LOG_RETENTION_MS */
  readonly logRetentionMs?: number;
  /** Called with the result and latency of each Redis command. The memory store does not use it. */
  readonly meter?: CommandMeter;
  /**
   * The number of audit entries to retain per stream and partition. 0 disables the audit trail.
   * @default AUDIT_LENGTH
   */
  readonly auditLength?: number;
  /** The time that audit entries are kept, in ms. @default AUDIT_RETENTION_MS */
  readonly auditRetentionMs?: number;
  /** Returns the keys with which a replay compares encrypted attributes. @default none */
  readonly keyring?: () => Keyring;
  /** The size limit of the revocation journal, if the store has one. @default no limit */
  readonly journalBytesMax?: number;
  /**
   * The timeout for a reply from Redis, in ms. After a timeout, the call's outcome is unknown, and
   * new calls fail immediately until the reply arrives. With a higher value, callers may reach
   * their own deadline without learning that Redis is slow. With a lower value, brief pauses of
   * Redis cause failures.
   *
   * @default 300
   */
  readonly commandTimeoutMs?: number;
}

/**
 * The result of waiting for a write to reach the Redis replicas.
 *
 * - `replicated`: every online Redis replica has the write.
 * - `pending`: some have not acknowledged it yet, or their state is unknown.
 * - `alone`: the store has no replicas, and recently had none that could be promoted.
 */
export type Replication = "replicated" | "pending" | "alone";
