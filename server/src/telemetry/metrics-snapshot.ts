import type { PartitionSize } from "../store/store-measure.js";
import type { Durations } from "./durations.js";

/** A value and its labels, in the order the instrument names them. */
export type Sample = readonly [value: number, ...labels: readonly string[]];

/** Counts by name. */
export type Counts = ReadonlyMap<string, number>;

/** The state of one partition as this replica follows it. */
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
  /** The shares of what the replica can take, by their source. */
  readonly loadShares: Counts;
  readonly connections: number;
  readonly heldBytes: number;
  readonly outcomes: Counts;
  readonly cacheRefusals: Counts;
  readonly sessionsCreated: number;
  readonly sessionsEnded: Counts;
  readonly sessionsRejected: Counts;
  readonly recoveries: Counts;
  /** The number of failed calls, by method and reason. */
  readonly callFailures: ReadonlyMap<string, Counts>;
  /** The number of refusals of each limit, by its name in the configuration file. */
  readonly limitRefusals: Counts;
  /** The number of calls that were shed, by method. */
  readonly callsShed: Counts;
  readonly deniedCallsDropped: number;
  /** Entries of the audit trail that this replica wrote to its file. */
  readonly auditExported: number;
  /** True while that file cannot be written. */
  readonly auditExportFails: boolean;
  /** Ended sessions that this replica wrote to its archive. */
  readonly archiveExported: number;
  /** Those of which it wrote that they were missed. */
  readonly archiveMissed: number;
  /** True while the archive cannot be written. */
  readonly archiveExportFails: boolean;
  readonly propagationWaits: Counts;
  /** In seconds since 1970; empty without TLS. */
  readonly certificateExpiries: Counts;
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
  readonly storeBreaks: number;
  readonly storeEventsLost: number;
  readonly storeEventsReasserted: number;
  readonly storeUnfitChecks: readonly string[];
  readonly memory: Counts;
  readonly cpuSeconds: number;
  /** The share of the time since the last snapshot in which the event loop was busy. */
  readonly eventLoopUtilization: number;
  /** The partitions that answered in time; one that is away is missing. */
  readonly sizes: readonly PartitionSize[];
}

/** Gives the numbers of an authority to its metrics. Only durations are counted for their sake. */
export interface MetricsSource {
  readonly calls: Durations;
  readonly scripts: Durations;
  /** Reads everything else. A store that is away makes it late by a command's timeout at most. */
  read(): Promise<MetricsSnapshot>;
}
