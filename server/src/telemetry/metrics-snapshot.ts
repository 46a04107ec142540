import type {
  JournalHealth,
  PartitionSize,
  Redundancy,
  RollbackEvidence,
} from "../store/store-metrics.ts";
import type { Durations } from "./durations.ts";

/** A value and its labels, in the order the instrument names them. */
export type Sample = readonly [value: number, ...labels: readonly string[]];

export type Counts = ReadonlyMap<string, number>;

/** For each kind of reloaded file: true if it is rejected, or undefined if there is no such file. */
export type RejectedFiles = Readonly<Record<string, boolean | undefined>>;

/** This instance's view of one partition's revocation log. */
export interface PartitionFeed {
  readonly partition: number;
  readonly ageMs: number;
  readonly ringEvents: number;
  /** The newest event; undefined before the first read. */
  readonly head: { readonly generation: number; readonly sequence: number } | undefined;
}

/** The numbers that metrics are made of, all read at one instant. */
export interface MetricsSnapshot {
  readonly version: string;
  readonly store: string;
  readonly isReady: boolean;
  readonly callsInFlight: number;
  /** The load as a fraction of its limit, for each source of load. */
  readonly loadRatios: Counts;
  /** How long the oldest queued call has waited, in ms. */
  readonly queueDelayMs: number;
  readonly concurrencyBudget: number;
  /** The connections and item streams that backpressure is limiting. */
  readonly throttledClients: number;
  readonly connections: number;
  readonly heldBytes: number;
  readonly outcomes: Counts;
  readonly cacheRefusals: Counts;
  readonly sessionsCreated: number;
  readonly sessionsEnded: Counts;
  readonly sessionsRejected: Counts;
  readonly recoveries: Counts;
  readonly audienceMisses: number;
  readonly signedSessions: ReadonlyMap<string, number>;
  /** The number of failed calls, by method and reason. */
  readonly callFailures: ReadonlyMap<string, Counts>;
  /** The number of refusals of each limit, by its name in the configuration file. */
  readonly limitRefusals: Counts;
  readonly handshakesClosed: Counts;
  /** The number of calls that were shed, by method. */
  readonly callsShed: Counts;
  readonly deniedCallsDropped: number;
  /** The bytes that security history and routine history will lack for their retention. */
  readonly historyShortfall: Counts;
  /** Entries of the audit trail that this instance wrote to its file. */
  readonly auditExported: number;
  /** True while the audit file cannot be written. */
  readonly auditExportFails: boolean;
  /** Ended sessions that this instance wrote to its archive. */
  readonly archiveExported: number;
  /** Ended sessions that this instance reported as missed in its archive. */
  readonly archiveMissed: number;
  /** True while the archive cannot be written. */
  readonly archiveExportFails: boolean;
  readonly propagationWaits: Counts;
  /** The expiry of each certificate as a Unix time in seconds. Empty without TLS. */
  readonly certificateExpiries: Counts;
  readonly rejectedFiles: RejectedFiles;
  readonly tracedCalls: number;
  readonly eventsAppended: number;
  readonly feeds: readonly PartitionFeed[];
  readonly pulls: Counts;
  readonly tailRestarts: number;
  readonly watchers: Counts;
  readonly watcherLagEvents: number;
  readonly watchersOpened: number;
  readonly watchersClosed: Counts;
  readonly resets: Counts;
  readonly syncs: number;
  readonly staleAccepts: number;
  readonly storeIsConnected: boolean;
  readonly storeOpenPartitions: number;
  readonly storeOutstanding: number;
  readonly storeDisconnects: number;
  readonly storeEventsLost: number;
  readonly storeEventsReasserted: number;
  readonly storeFailedChecks: readonly string[];
  readonly rollbackEvidence: readonly RollbackEvidence[];
  /** For each voter, whether it is missing. It is empty without votes or without Redis. */
  readonly missingVoters: readonly boolean[];
  /** Undefined without Redis. */
  readonly redundancy: Redundancy | undefined;
  /** Undefined without a revocation journal. */
  readonly journal: JournalHealth | undefined;
  readonly memory: Counts;
  readonly cpuSeconds: number;
  readonly logLinesDropped: number;
  /** The share of the time since the last snapshot in which the event loop was busy. */
  readonly eventLoopUtilization: number;
  /** The size of each partition. A partition that did not respond in time is omitted. */
  readonly sizes: readonly PartitionSize[];
}

/** Supplies the values of an instance's metrics. */
export interface MetricsSource {
  readonly calls: Durations;
  readonly scripts: Durations;
  /**
   * Reads all counters and gauges. An unreachable store delays this by at most one command timeout.
   */
  read(): Promise<MetricsSnapshot>;
}
