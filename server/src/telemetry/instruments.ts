import type { Counts, MetricsSnapshot, Sample } from "./metrics-snapshot.js";
import { idleBuckets } from "./session-ages.js";

/*
 * Lists every metric of the authority.
 * docs/reference/metrics.md has the same table for people, and a test compares the two with what a
 * scrape really shows.
 *
 * A label takes its values from a set that the contract or this code closes:
 * methods, statuses, outcomes, reasons, the 16 partitions. A session, a token, a
 * subject, a tenant or a caller is never one (S-46): their number has no bound, and
 * a metric is read by more people than a session.
 */

/** One metric. */
export interface Instrument {
  /** The name in OpenTelemetry; Prometheus shows dots as underscores. */
  readonly name: string;
  readonly kind: "counter" | "gauge" | "histogram";
  /** The unit in UCUM: `s` are seconds, `By` bytes, `1` a ratio or a flag, `{…}` is counted. */
  readonly unit: string;
  readonly labels: readonly string[];
  readonly meaning: string;
}

/** A metric that is read from a number the authority keeps anyway, when it is asked for. */
export interface ObservedInstrument extends Instrument {
  readonly kind: "counter" | "gauge";
  readonly read: (snapshot: MetricsSnapshot) => readonly Sample[];
}

/** The metrics that are read when they are asked for. */
export const OBSERVED: readonly ObservedInstrument[] = [
  {
    name: "coatcheck_validations_total",
    kind: "counter",
    unit: "{answer}",
    labels: ["outcome"],
    meaning: "Answers of ValidateSession, and of each item of a batch",
    read: ({ outcomes }) => each(outcomes),
  },
  {
    name: "coatcheck_cache_refusals_total",
    kind: "counter",
    unit: "{refusal}",
    labels: ["outcome"],
    meaning: "Refusals that SDKs found in answers they had, and reported",
    read: ({ cacheRefusals }) => each(cacheRefusals),
  },
  {
    name: "coatcheck_sessions_created_total",
    kind: "counter",
    unit: "{session}",
    labels: [],
    meaning: "Sessions created by calls to this replica; repeats are not counted",
    read: ({ sessionsCreated }) => [[sessionsCreated]],
  },
  {
    name: "coatcheck_sessions_ended_total",
    kind: "counter",
    unit: "{session}",
    labels: ["reason"],
    meaning: "Sessions ended by calls to this replica; of a subject's, as many as were estimated",
    // `increase` misses the first value of a series, and the first stolen token has to alert.
    read: ({ sessionsEnded }) => each(new Map([["token-reuse", 0], ...sessionsEnded])),
  },
  {
    name: "coatcheck_sessions_rejected_total",
    kind: "counter",
    unit: "{session}",
    labels: ["reason"],
    meaning: "Sessions not created because a limit, a policy or a lack of room forbade it",
    read: ({ sessionsRejected }) => each(sessionsRejected),
  },
  {
    name: "coatcheck_recoveries_total",
    kind: "counter",
    unit: "{answer}",
    labels: ["outcome"],
    meaning: "Answers of RecoverSession: `valid` where a session was recovered",
    read: ({ recoveries }) => each(recoveries),
  },
  {
    name: "coatcheck_sessions_active",
    kind: "gauge",
    unit: "{session}",
    labels: ["partition"],
    meaning:
      "Sessions without a written end in the store; an end by a cutoff is written a while later, in the background",
    read: ({ sizes }) => byPartition(sizes, ({ liveSessions }) => liveSessions),
  },
  {
    name: "coatcheck_sessions_expired_total",
    kind: "counter",
    unit: "{session}",
    labels: ["partition"],
    meaning: "Sessions whose expiry was written to the store, by any replica",
    read: ({ sizes }) => byPartition(sizes, ({ expiredSessions }) => expiredSessions),
  },
  {
    name: "coatcheck_store_time_ahead_seconds",
    kind: "gauge",
    unit: "s",
    labels: ["partition"],
    meaning:
      "Time of a partition ahead of its store's clock: above 0 that clock was set back, and deadlines move on without it",
    read: ({ sizes }) => byPartition(sizes, ({ aheadMs }) => aheadMs / 1_000),
  },
  {
    name: "coatcheck_sessions_kept",
    kind: "gauge",
    unit: "{session}",
    labels: ["partition"],
    meaning: "Session records in the store: the active ones, and ended ones until they are reaped",
    read: ({ sizes }) => byPartition(sizes, ({ keptSessions }) => keptSessions),
  },
  {
    name: "coatcheck_sessions_active_peak",
    kind: "gauge",
    unit: "{session}",
    labels: ["partition"],
    meaning:
      "The most active sessions at once since the data began; partitions may have had theirs at different times",
    read: ({ sizes }) => byPartition(sizes, ({ peakSessions }) => peakSessions),
  },
  {
    name: "coatcheck_sessions_idle",
    kind: "gauge",
    unit: "{session}",
    labels: ["up_to"],
    meaning:
      "Active sessions whose last recorded use is at most `up_to` seconds ago, estimated from a sample of each partition",
    read: ({ sizes }) => idleBuckets(sizes),
  },
  {
    name: "coatcheck_reaped_total",
    kind: "counter",
    unit: "{session}",
    labels: ["partition"],
    meaning: "Records that the reaper of any replica deleted",
    read: ({ sizes }) => byPartition(sizes, ({ reapedSessions }) => reapedSessions),
  },
  {
    name: "coatcheck_reaper_lag_seconds",
    kind: "gauge",
    unit: "s",
    labels: ["partition"],
    meaning:
      "Time for which the session that is due first has waited for the reaper; 0 where none is due",
    read: ({ sizes }) => byPartition(sizes, ({ reaperLagMs }) => reaperLagMs / 1_000),
  },
  {
    name: "coatcheck_store_memory_used_bytes",
    kind: "gauge",
    unit: "By",
    labels: ["partition"],
    meaning: "Memory of the whole Redis that has the partition: take the greatest, not the sum",
    read: ({ sizes }) => byPartition(sizes, ({ memory }) => memory?.usedBytes),
  },
  {
    name: "coatcheck_store_memory_limit_bytes",
    kind: "gauge",
    unit: "By",
    labels: ["partition"],
    meaning: "Its `maxmemory`; 0 where it has none",
    read: ({ sizes }) => byPartition(sizes, ({ memory }) => memory?.limitBytes),
  },
  {
    name: "coatcheck_archive_waiting",
    kind: "gauge",
    unit: "{session}",
    labels: ["partition"],
    meaning: "Ended sessions that wait to be written to the archive",
    read: ({ sizes }) => byPartition(sizes, ({ archiveWaiting }) => archiveWaiting),
  },
  {
    name: "coatcheck_archive_exported_total",
    kind: "counter",
    unit: "{session}",
    labels: [],
    meaning: "Ended sessions that this replica wrote to its archive",
    read: ({ archiveExported }) => [[archiveExported]],
  },
  {
    name: "coatcheck_archive_missed_total",
    kind: "counter",
    unit: "{session}",
    labels: [],
    meaning: "Ended sessions of which this replica wrote to its archive that they were missed",
    read: ({ archiveMissed }) => [[archiveMissed]],
  },
  {
    name: "coatcheck_archive_export_failing",
    kind: "gauge",
    unit: "1",
    labels: [],
    meaning: "1 while this replica cannot write its archive",
    read: ({ archiveExportFails }) => [[Number(archiveExportFails)]],
  },
  {
    name: "coatcheck_call_failures_total",
    kind: "counter",
    unit: "{call}",
    labels: ["method", "reason"],
    meaning: "Failed calls by the reason in their ErrorInfo",
    read: ({ callFailures }) => byMethod(callFailures),
  },
  {
    name: "coatcheck_limit_refusals_total",
    kind: "counter",
    unit: "{refusal}",
    labels: ["limit"],
    meaning: "Calls, streams and connections refused at a limit, by its name in the file",
    read: ({ limitRefusals }) => each(limitRefusals),
  },
  {
    name: "coatcheck_calls_shed_total",
    kind: "counter",
    unit: "{call}",
    labels: ["rpc.method"],
    meaning: "Calls refused because the replica had more work than it can do",
    read: ({ callsShed }) => each(callsShed),
  },
  {
    name: "coatcheck_denied_calls_dropped_total",
    kind: "counter",
    unit: "{call}",
    labels: [],
    meaning:
      "Refused calls, and refusals of caches, that left no entry in the audit trail: too many, or no store",
    read: ({ deniedCallsDropped }) => [[deniedCallsDropped]],
  },
  {
    name: "coatcheck_audit_entries",
    kind: "gauge",
    unit: "{entry}",
    labels: ["partition", "stream"],
    meaning:
      "Entries of the audit trail: `audit` has changes, `denied` refused calls, `expired` expiries",
    read: ({ sizes }) => byTrail(sizes, ({ entries }) => entries),
  },
  {
    name: "coatcheck_audit_oldest_age_seconds",
    kind: "gauge",
    unit: "s",
    labels: ["partition", "stream"],
    meaning: "Age of the oldest entry of the audit trail; 0 where there is none",
    read: ({ sizes }) => byTrail(sizes, ({ oldestAgeMs }) => oldestAgeMs / 1000),
  },
  {
    name: "coatcheck_audit_displaced_total",
    kind: "counter",
    unit: "{entry}",
    labels: ["partition", "stream"],
    meaning: "Audit entries that went before `audit_retention` was over: the trail was full",
    read: ({ sizes }) => byTrail(sizes, ({ displaced }) => displaced),
  },
  {
    name: "coatcheck_audit_missed_total",
    kind: "counter",
    unit: "{entry}",
    labels: ["partition", "stream"],
    meaning: "Audit entries that went before a replica had written them to its file",
    read: ({ sizes }) => byTrail(sizes, ({ missed }) => missed),
  },
  {
    name: "coatcheck_audit_exported_total",
    kind: "counter",
    unit: "{entry}",
    labels: [],
    meaning: "Audit entries that this replica wrote to its file",
    read: ({ auditExported }) => [[auditExported]],
  },
  {
    name: "coatcheck_audit_export_failing",
    kind: "gauge",
    unit: "1",
    labels: [],
    meaning: "1 while the file of the audit trail cannot be written, else 0; the log says why",
    read: ({ auditExportFails }) => [[auditExportFails ? 1 : 0]],
  },
  {
    name: "coatcheck_calls_in_flight",
    kind: "gauge",
    unit: "{call}",
    labels: [],
    meaning: "Unary calls being worked on",
    read: ({ callsInFlight }) => [[callsInFlight]],
  },
  {
    name: "coatcheck_load_ratio",
    kind: "gauge",
    unit: "1",
    labels: ["source"],
    meaning:
      "Shares of what the replica can take: `calls`, their `weight`, `event_loop`, `store`; from 0.5 of the largest calls are shed",
    read: ({ loadShares }) => each(loadShares),
  },
  {
    name: "coatcheck_connections",
    kind: "gauge",
    unit: "{connection}",
    labels: [],
    meaning: "Connections open now, of callers and of strangers",
    read: ({ connections }) => [[connections]],
  },
  {
    name: "coatcheck_held_bytes",
    kind: "gauge",
    unit: "By",
    labels: [],
    meaning: "Bytes of requests that are not whole and of replies that are not taken",
    read: ({ heldBytes }) => [[heldBytes]],
  },
  {
    name: "coatcheck_propagation_waits_total",
    kind: "counter",
    unit: "{call}",
    labels: ["result"],
    meaning:
      "Revocations that asked for REPLICATED or EVERYWHERE: `reached`, or `short` where `achieved` was less",
    read: ({ propagationWaits }) => each(propagationWaits),
  },
  {
    name: "coatcheck_log_events_total",
    kind: "counter",
    unit: "{event}",
    labels: [],
    meaning: "Events appended to the revocation log by calls to this replica",
    read: ({ eventsAppended }) => [[eventsAppended]],
  },
  {
    name: "coatcheck_log_head_sequence",
    kind: "gauge",
    unit: "{event}",
    labels: ["partition"],
    meaning: "Sequence of the newest event, as this replica last read it; restarts at a generation",
    read: ({ feeds }) => byPartition(feeds, ({ head }) => head?.sequence),
  },
  {
    name: "coatcheck_log_generation",
    kind: "gauge",
    unit: "us",
    labels: ["partition"],
    meaning: "Generation of the log, an instant since 1970; a change is a failover or a restore",
    read: ({ feeds }) => byPartition(feeds, ({ head }) => head?.generation),
  },
  {
    name: "coatcheck_log_window_events",
    kind: "gauge",
    unit: "{event}",
    labels: ["partition"],
    meaning: "Events the log still has: what a client may miss and resume without a reset",
    read: ({ sizes }) => byPartition(sizes, ({ logEvents }) => logEvents),
  },
  {
    name: "coatcheck_ring_window_events",
    kind: "gauge",
    unit: "{event}",
    labels: ["partition"],
    meaning: "Events in this replica's memory: what a watcher may miss without a read of the log",
    read: ({ feeds }) => byPartition(feeds, ({ ringEvents }) => ringEvents),
  },
  {
    name: "coatcheck_feed_age_seconds",
    kind: "gauge",
    unit: "s",
    labels: ["partition"],
    meaning: "Time since the log was last read; beyond 1 the replica is not ready",
    read: ({ feeds }) => byPartition(feeds, ({ ageMs }) => ageMs / 1000),
  },
  {
    name: "coatcheck_pulls_total",
    kind: "counter",
    unit: "{pull}",
    labels: ["result"],
    meaning: "Reads of the log by the tails, `ok` or `failed`",
    read: ({ pulls }) => each(pulls),
  },
  {
    name: "coatcheck_tail_restarts_total",
    kind: "counter",
    unit: "{restart}",
    labels: [],
    meaning: "Times the memory of a partition began anew: another generation, or a hole",
    read: ({ tailRestarts }) => [[tailRestarts]],
  },
  {
    name: "coatcheck_watchers",
    kind: "gauge",
    unit: "{stream}",
    labels: ["state"],
    meaning: "Open watch streams: `live`, `catching-up` or `lagging`",
    read: ({ watchers }) => each(watchers),
  },
  {
    name: "coatcheck_watcher_lag_events",
    kind: "gauge",
    unit: "{event}",
    labels: [],
    meaning: "Events that the watcher furthest behind has still to be told",
    read: ({ watcherLagEvents }) => [[watcherLagEvents]],
  },
  {
    name: "coatcheck_watchers_opened_total",
    kind: "counter",
    unit: "{stream}",
    labels: [],
    meaning: "Watch streams opened",
    read: ({ watchersOpened }) => [[watchersOpened]],
  },
  {
    name: "coatcheck_watchers_closed_total",
    kind: "counter",
    unit: "{stream}",
    labels: ["cause"],
    meaning: "Watch streams closed: `ended` by the client, `drained`, `too-slow` or `behind`",
    read: ({ watchersClosed }) => each(watchersClosed),
  },
  {
    name: "coatcheck_resets_total",
    kind: "counter",
    unit: "{reset}",
    labels: ["reason"],
    meaning: "Partitions whose watcher or Sync could not resume and was reset",
    read: ({ resets }) => each(resets),
  },
  {
    name: "coatcheck_syncs_total",
    kind: "counter",
    unit: "{sync}",
    labels: [],
    meaning: "Syncs answered",
    read: ({ syncs }) => [[syncs]],
  },
  {
    name: "coatcheck_stale_accepts_total",
    kind: "counter",
    unit: "{answer}",
    labels: [],
    meaning: "Stale answers that clients say they accepted while nobody could be asked",
    read: ({ staleAccepts }) => [[staleAccepts]],
  },
  {
    name: "coatcheck_store_connected",
    kind: "gauge",
    unit: "1",
    labels: ["store"],
    meaning: "1 while there is a connection to the store, else 0",
    read: ({ storeIsConnected, store }) => [[storeIsConnected ? 1 : 0, store]],
  },
  {
    name: "coatcheck_store_open_partitions",
    kind: "gauge",
    unit: "{partition}",
    labels: [],
    meaning: "Partitions answered for; one is closed from a break until it was read again",
    read: ({ storeOpenPartitions }) => [[storeOpenPartitions]],
  },
  {
    name: "coatcheck_store_outstanding",
    kind: "gauge",
    unit: "{session}",
    labels: [],
    meaning:
      "Sessions that the store was asked about and has not answered, also where nobody waits",
    read: ({ storeOutstanding }) => [[storeOutstanding]],
  },
  {
    name: "coatcheck_store_breaks_total",
    kind: "counter",
    unit: "{break}",
    labels: [],
    meaning: "Times a connection to the store broke or changed hands",
    read: ({ storeBreaks }) => [[storeBreaks]],
  },
  {
    name: "coatcheck_store_events_lost_total",
    kind: "counter",
    unit: "{event}",
    labels: [],
    meaning: "Revocations that the store lost in a failover and this replica remembered",
    read: ({ storeEventsLost }) => [[storeEventsLost]],
  },
  {
    name: "coatcheck_store_events_reasserted_total",
    kind: "counter",
    unit: "{event}",
    labels: [],
    meaning: "Those of them that this replica was the first to say again",
    read: ({ storeEventsReasserted }) => [[storeEventsReasserted]],
  },
  {
    name: "coatcheck_store_unfit_checks",
    kind: "gauge",
    unit: "{check}",
    labels: [],
    meaning: "Checks for which the doctor refuses this Redis, as seen last; the log names them",
    read: ({ storeUnfitChecks }) => [[storeUnfitChecks.length]],
  },
  {
    name: "coatcheck_ready",
    kind: "gauge",
    unit: "1",
    labels: [],
    meaning: "1 while the health service says SERVING, else 0",
    read: ({ isReady }) => [[isReady ? 1 : 0]],
  },
  {
    name: "coatcheck_process_memory_bytes",
    kind: "gauge",
    unit: "By",
    labels: ["kind"],
    meaning: "Memory of the process: `resident`, `heap` in use, `external` buffers",
    read: ({ memory }) => each(memory),
  },
  {
    name: "coatcheck_process_cpu_seconds_total",
    kind: "counter",
    unit: "s",
    labels: [],
    meaning: "Processor time of the process, of user and system together",
    read: ({ cpuSeconds }) => [[cpuSeconds]],
  },
  {
    name: "coatcheck_event_loop_utilization",
    kind: "gauge",
    unit: "1",
    labels: [],
    meaning: "Share of the time since the last scrape in which the event loop was busy",
    read: ({ eventLoopUtilization }) => [[eventLoopUtilization]],
  },
  {
    name: "coatcheck_certificate_expiry_timestamp_seconds",
    kind: "gauge",
    unit: "s",
    labels: ["certificate"],
    meaning:
      "Expiry since 1970 of the certificates in use: the first in the `server` chain, the last in `client-ca`",
    read: ({ certificateExpiries }) => each(certificateExpiries),
  },
  {
    name: "coatcheck_traced_calls_total",
    kind: "counter",
    unit: "{call}",
    labels: [],
    meaning: "Calls that got a span; at a rate of `traced_calls_max` others went without",
    read: ({ tracedCalls }) => [[tracedCalls]],
  },
  {
    name: "coatcheck_build_info",
    kind: "gauge",
    unit: "1",
    labels: ["version", "store"],
    meaning: "Always 1; the labels say what is running",
    read: ({ version, store }) => [[1, version, store]],
  },
];

/** The metrics that are counted into buckets as things happen. */
export const MEASURED = {
  calls: {
    name: "rpc.server.call.duration",
    kind: "histogram",
    unit: "s",
    labels: ["rpc.method", "rpc.response.status_code"],
    meaning: "Time from a call's arrival in its handler to its status; a stream counts at its end",
  },
  scripts: {
    name: "coatcheck_script_duration_seconds",
    kind: "histogram",
    unit: "s",
    labels: ["script", "result"],
    meaning: "Time from sending a script to Redis to its answer: `ok`, `refused` or `unknown`",
  },
  sessions: {
    name: "coatcheck_session_duration_seconds",
    kind: "histogram",
    unit: "s",
    labels: [],
    meaning:
      "Time from creation to end, of the sessions of all replicas that were not replaced by another",
  },
} as const satisfies Readonly<Record<string, Instrument>>;

/** All metrics, in the order of the tables. */
export const INSTRUMENTS: readonly Instrument[] = [...Object.values(MEASURED), ...OBSERVED];

/** Returns a name as Prometheus shows it. */
export function prometheusName(name: string): string {
  return name.replaceAll(".", "_");
}

function each(counts: Counts): Sample[] {
  return [...counts].map(([name, count]): Sample => [count, name]);
}

function byMethod(failures: ReadonlyMap<string, Counts>): Sample[] {
  return [...failures].flatMap(([method, reasons]) =>
    [...reasons].map(([reason, count]): Sample => [count, method, reason]),
  );
}

/** Makes a sample for each stream of the audit trail. */
function byTrail(
  sizes: MetricsSnapshot["sizes"],
  read: (size: MetricsSnapshot["sizes"][number]["audit"][number]) => number,
): Sample[] {
  return sizes.flatMap(({ partition, audit }) =>
    audit.map((size): Sample => [read(size), String(partition), size.stream]),
  );
}

/** Makes a sample for each partition; one whose value is not known yet has none. */
function byPartition<Row extends { readonly partition: number }>(
  rows: readonly Row[],
  read: (row: Row) => number | undefined,
): Sample[] {
  return rows.flatMap((row): Sample[] => {
    const value = read(row);
    return value === undefined ? [] : [[value, String(row.partition)]];
  });
}
