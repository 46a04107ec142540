import type { Revision } from "../session/revision.js";
import type { ArchiveBatch, ArchiveStep } from "./archive.js";
import type { AuditTrail } from "./audit-trail.js";
import type { SetIncidentCommand, SetIncidentResult } from "./incident.js";
import type { Replication } from "./replication.js";
import type { RevocationLog } from "./revocation-log.js";
import type { SessionStore } from "./session-store.js";
import type { PartitionStatistics, StatisticsQuery } from "./statistics.js";
import type { MeterCommand, PartitionSize, StoreCondition } from "./store-measure.js";

/** A session store with its revocation log and its life-cycle. */
export interface Store {
  readonly kind: "memory" | "redis";
  readonly sessions: SessionStore;
  readonly log: RevocationLog;
  readonly audit: AuditTrail;
  /** Sets the incident mode of one partition, or ends it. Every pull of it tells the mode. */
  setIncident(command: SetIncidentCommand): Promise<SetIncidentResult>;
  /**
   * Hands out the ended sessions that have waited longest, each until somebody has written it out.
   * From the first call on, the step that ends a session keeps it for this. Undefined where there is
   * nothing, or another exporter has it.
   */
  exportArchive(step: ArchiveStep): Promise<ArchiveBatch | undefined>;
  /** Reads the counts of some days of one partition. */
  readStatistics(query: StatisticsQuery): Promise<PartitionStatistics>;
  /** Connects. Resolves also where the store is away: calls then fail until it is back. */
  start(): Promise<void>;
  /** Names the data, so that positions of another deployment are refused. */
  deploymentId(): Promise<string>;
  /** Tells the condition of the store as it is now. */
  condition(): StoreCondition;
  /**
   * Tells the least time that an answer to a call took since this was asked last, in ms; 0 where
   * none came. Revocations do not count. There is one who asks.
   */
  leastWaitMs(): number;
  /**
   * Tells the store's time as this process knows it, in ms since the Unix epoch: that of the
   * partition that is least far on. Everything in the store is dated by it.
   */
  now(): number;
  /**
   * Waits until every replica of the store that is online has what was written up to each of the
   * revisions, at most `withinMs`. Never rejects.
   */
  replicate(revisions: readonly Revision[], withinMs: number): Promise<Replication>;
  /**
   * Tells for how long a primary of the store may go on answering after another one took its
   * place, in ms. 0: nobody can take it. Infinity: nothing ends it.
   */
  replacedForMs(): number;
  /** Measures each partition. One that does not answer in time is missing. */
  measure(): Promise<readonly PartitionSize[]>;
  /** Ends every connection; calls in flight fail. */
  close(): Promise<void>;
}

/** The options of both stores. */
export interface StoreOptions {
  /** The staleness bound L in ms; `head.lmax` is raised to it before anything is granted. */
  readonly maxStalenessMs: number;
  /** Events kept in each partition. */
  readonly logRetention: number;
  /** Told of each command to a store outside the process. */
  readonly meter?: MeterCommand;
  /** Audit entries kept in each stream of each partition; 0: none. @default AUDIT_LENGTH */
  readonly auditLength?: number;
  /** The time that audit entries are kept, in ms. @default AUDIT_RETENTION_MS */
  readonly auditRetentionMs?: number;
  /**
   * The time that a store outside the process may take to answer, in ms; then the effect is
   * unknown, and new calls fail at once until it answers again. Higher hides a slow store
   * from callers whose own deadline is near, lower turns a pause of it into failures.
   *
   * @default 300
   */
  readonly commandTimeoutMs?: number;
}
