import { ROLLBACK_EVIDENCE } from "../store/store-metrics.ts";
import type { Counts, MetricsSnapshot, RejectedFiles, Sample } from "./metrics-snapshot.ts";
import { idleBuckets } from "./session-ages.ts";

/*
 * Defines every metric of the authority. The table in docs/reference/metrics.md is generated from
 * this list, and a test compares it with a real scrape.
 *
 * Every label has a fixed set of values, such as methods, statuses, outcomes, reasons or the 16
 * partitions. A session, token, subject, tenant or caller is never a label (S-46), because their
 * number is unbounded and more people have access to metrics than to sessions.
 */

export interface Instrument {
  /** The name in OpenTelemetry; Prometheus shows dots as underscores. */
  readonly name: string;
  readonly kind: "counter" | "gauge" | "histogram";
  /**
   * The UCUM unit: `s` for seconds, `By` for bytes, `1` for a ratio or a flag, `{…}` for a count.
   */
  readonly unit: string;
  readonly labels: readonly string[];
  readonly meaning: string;
}

/** A metric whose value is read from the authority's existing state at collection time. */
export interface ObservedInstrument extends Instrument {
  readonly kind: "counter" | "gauge";
  readonly read: (snapshot: MetricsSnapshot) => readonly Sample[];
}

/** A counter that the edge has too. */
export const DROPPED_LOG_LINES = {
  name: "coatcheck_log_lines_dropped_total",
  meaning: "Log lines that were dropped because stderr was full, closed or failing",
};

/** A gauge that the edge has too. */
export const RELOAD_FAILING = {
  name: "coatcheck_reload_failing",
  meaning:
    "1 while a changed file is rejected and its previous contents stay in use: the `configuration` with its key files, the listeners' `tls` files, the `redis-credentials`, or an edge's `authority-credentials`",
  samples: (files: RejectedFiles): Sample[] =>
    Object.entries(files).flatMap(([file, isRejected]) =>
      isRejected === undefined ? [] : [[Number(isRejected), file] as const],
    ),
};

/** The counters and gauges, which are read at collection time. */
export const OBSERVED_INSTRUMENTS: readonly ObservedInstrument[] = [
  {
    name: "coatcheck_validations_total",
    kind: "counter",
    unit: "{answer}",
    labels: ["outcome"],
    meaning:
      "Validation results returned by this instance, counting each item of a batch or stream",
    read: ({ outcomes }) => byLabel(outcomes),
  },
  {
    name: "coatcheck_cache_refusals_total",
    kind: "counter",
    unit: "{refusal}",
    labels: ["outcome"],
    meaning: "Validations that SDKs rejected from their caches and reported to this instance",
    read: ({ cacheRefusals }) => byLabel(cacheRefusals),
  },
  {
    name: "coatcheck_delegation_audience_misses_total",
    kind: "counter",
    unit: "{token}",
    labels: [],
    meaning:
      "Genuine delegation tokens that were rejected because their audience omits the caller. The log names both",
    read: ({ audienceMisses }) => [[audienceMisses]],
  },
  {
    name: "coatcheck_signed_sessions_total",
    kind: "counter",
    unit: "{session}",
    labels: ["result"],
    meaning:
      "Header tokens that exchanges, validations and updates have issued while `delegation.signed_sessions` is on. The result is `signed`, or why the token came alone: `too-long`, `no-recipient`, `caching-stopped` or `failed`",
    read: ({ signedSessions }) => byLabel(new Map([["signed", 0], ...signedSessions])),
  },
  {
    name: "coatcheck_sessions_created_total",
    kind: "counter",
    unit: "{session}",
    labels: [],
    meaning: "Sessions created by calls to this instance, excluding idempotent retries",
    read: ({ sessionsCreated }) => [[sessionsCreated]],
  },
  {
    name: "coatcheck_sessions_ended_total",
    kind: "counter",
    unit: "{session}",
    labels: ["reason"],
    meaning:
      "Sessions ended by calls to this instance. When all sessions of a subject are revoked, the counter increases by an estimate of their number",
    // Start at 0, because `increase` ignores a series' first value and the first reuse must alert.
    read: ({ sessionsEnded }) => byLabel(new Map([["token-reuse", 0], ...sessionsEnded])),
  },
  {
    name: "coatcheck_sessions_rejected_total",
    kind: "counter",
    unit: "{session}",
    labels: ["reason"],
    meaning: "CreateSession calls refused because of a limit, a policy or a full store",
    read: ({ sessionsRejected }) => byLabel(sessionsRejected),
  },
  {
    name: "coatcheck_recoveries_total",
    kind: "counter",
    unit: "{answer}",
    labels: ["outcome"],
    meaning: "Results of RecoverSession. The outcome `valid` means that the session was recovered",
    read: ({ recoveries }) => byLabel(recoveries),
  },
  {
    name: "coatcheck_sessions_active",
    kind: "gauge",
    unit: "{session}",
    labels: ["partition"],
    meaning:
      "Sessions that the store has not marked as ended. Expired and bulk-revoked sessions are included until a background task marks them as ended",
    read: ({ sizes }) => byPartition(sizes, ({ liveSessions }) => liveSessions),
  },
  {
    name: "coatcheck_sessions_expired_total",
    kind: "counter",
    unit: "{session}",
    labels: ["partition"],
    meaning: "Sessions that any instance has marked as expired in the store",
    read: ({ sizes }) => byPartition(sizes, ({ expiredSessions }) => expiredSessions),
  },
  {
    name: "coatcheck_store_time_ahead_seconds",
    kind: "gauge",
    unit: "s",
    labels: ["partition"],
    meaning:
      "How far the Redis clock is behind the time that Coatcheck uses for session deadlines in this partition. A value above 0 means that the Redis clock was set back. Coatcheck's own time keeps advancing, so sessions still expire",
    read: ({ sizes }) => byPartition(sizes, ({ clockAheadMs }) => clockAheadMs / 1_000),
  },
  {
    name: "coatcheck_sessions_kept",
    kind: "gauge",
    unit: "{session}",
    labels: ["partition"],
    meaning:
      "Session records in the store, including ended sessions that the reaper has not deleted yet",
    read: ({ sizes }) => byPartition(sizes, ({ storedSessions }) => storedSessions),
  },
  {
    name: "coatcheck_sessions_active_peak",
    kind: "gauge",
    unit: "{session}",
    labels: ["partition"],
    meaning:
      "The highest number of active sessions that the partition has ever had. The sum over partitions can exceed the true peak, because they may have peaked at different times",
    read: ({ sizes }) => byPartition(sizes, ({ peakSessions }) => peakSessions),
  },
  {
    name: "coatcheck_sessions_idle",
    kind: "gauge",
    unit: "{session}",
    labels: ["up_to"],
    meaning:
      "Active sessions whose last recorded activity was at most `up_to` seconds ago, estimated from a sample of each partition",
    read: ({ sizes }) => idleBuckets(sizes),
  },
  {
    name: "coatcheck_reaped_total",
    kind: "counter",
    unit: "{session}",
    labels: ["partition"],
    meaning: "Records of ended sessions that the reaper of any instance has deleted",
    read: ({ sizes }) => byPartition(sizes, ({ reapedSessions }) => reapedSessions),
  },
  {
    name: "coatcheck_unused_sessions_evicted_total",
    kind: "counter",
    unit: "{session}",
    labels: ["partition"],
    meaning:
      "Unused or idle anonymous sessions that any instance has deleted to free Redis's memory",
    read: ({ sizes }) => byPartition(sizes, ({ evictedSessions = 0 }) => evictedSessions),
  },
  {
    name: "coatcheck_reaper_lag_seconds",
    kind: "gauge",
    unit: "s",
    labels: ["partition"],
    meaning:
      "How long the most overdue session has waited for the reaper to mark it as expired or delete it; 0 if no session is overdue",
    read: ({ sizes }) => byPartition(sizes, ({ reaperLagMs }) => reaperLagMs / 1_000),
  },
  {
    name: "coatcheck_store_memory_used_bytes",
    kind: "gauge",
    unit: "By",
    labels: ["partition"],
    meaning:
      "Memory used by the Redis node that holds the partition. Partitions share nodes, so take the maximum and not the sum",
    read: ({ sizes }) => byPartition(sizes, ({ memory }) => memory?.usedBytes),
  },
  {
    name: "coatcheck_store_memory_limit_bytes",
    kind: "gauge",
    unit: "By",
    labels: ["partition"],
    meaning:
      "The `maxmemory` setting of the Redis node that holds the partition; 0 if there is no limit",
    read: ({ sizes }) => byPartition(sizes, ({ memory }) => memory?.limitBytes),
  },
  {
    name: "coatcheck_archive_waiting",
    kind: "gauge",
    unit: "{session}",
    labels: ["partition"],
    meaning: "Ended sessions that are queued for the archive file",
    read: ({ sizes }) => byPartition(sizes, ({ archiveWaiting }) => archiveWaiting),
  },
  {
    name: "coatcheck_archive_exported_total",
    kind: "counter",
    unit: "{session}",
    labels: [],
    meaning: "Ended sessions that this instance has written to its archive file",
    read: ({ archiveExported }) => [[archiveExported]],
  },
  {
    name: "coatcheck_archive_missed_total",
    kind: "counter",
    unit: "{session}",
    labels: [],
    meaning:
      "Ended sessions that could not be archived. The instance that notes the gap in its archive file counts them",
    read: ({ archiveMissed }) => [[archiveMissed]],
  },
  {
    name: "coatcheck_archive_export_failing",
    kind: "gauge",
    unit: "1",
    labels: [],
    meaning: "1 while this instance cannot write to its archive file, otherwise 0",
    read: ({ archiveExportFails }) => [[Number(archiveExportFails)]],
  },
  {
    name: "coatcheck_call_failures_total",
    kind: "counter",
    unit: "{call}",
    labels: ["method", "reason"],
    meaning: "Failed calls, by the reason in their gRPC ErrorInfo",
    read: ({ callFailures }) => byMethod(callFailures),
  },
  {
    name: "coatcheck_limit_refusals_total",
    kind: "counter",
    unit: "{refusal}",
    labels: ["limit"],
    meaning:
      "Calls, streams and connections refused because of a limit. The label is the limit's key in the configuration file",
    read: ({ limitRefusals }) => byLabel(limitRefusals),
  },
  {
    name: "coatcheck_handshakes_closed_total",
    kind: "counter",
    unit: "{connection}",
    labels: ["cause"],
    meaning:
      "Connections closed before their TLS handshake, by cause: `expired` (in the queue), `flood` (after a stall), `silent` or `oversized`",
    read: ({ handshakesClosed }) => byLabel(handshakesClosed),
  },
  {
    name: "coatcheck_calls_shed_total",
    kind: "counter",
    unit: "{call}",
    labels: ["rpc.method"],
    meaning: "Calls refused because the instance was overloaded",
    read: ({ callsShed }) => byLabel(callsShed),
  },
  {
    name: "coatcheck_denied_calls_dropped_total",
    kind: "counter",
    unit: "{call}",
    labels: [],
    meaning:
      "Denied calls, and rejections reported by SDKs, that were not recorded in the audit trail because there were too many or the store was unavailable",
    read: ({ deniedCallsDropped }) => [[deniedCallsDropped]],
  },
  {
    name: "coatcheck_audit_entries",
    kind: "gauge",
    unit: "{entry}",
    labels: ["partition", "stream"],
    meaning:
      "Entries in the audit trail. The stream `audit` records changes, `denied` refused calls, and `expired` expiries. `routine` and `routine_expired` have the changes and expiries that are routine history",
    read: ({ sizes }) => byAuditStream(sizes, ({ entries }) => entries),
  },
  {
    name: "coatcheck_audit_oldest_age_seconds",
    kind: "gauge",
    unit: "s",
    labels: ["partition", "stream"],
    meaning: "Age of the oldest entry in the audit trail; 0 if the stream is empty",
    read: ({ sizes }) => byAuditStream(sizes, ({ oldestAgeMs }) => oldestAgeMs / 1000),
  },
  {
    name: "coatcheck_audit_displaced_total",
    kind: "counter",
    unit: "{entry}",
    labels: ["partition", "stream"],
    meaning:
      "Audit entries evicted before the end of `audit_retention` because their stream was full or Redis was short of memory",
    read: ({ sizes }) => byAuditStream(sizes, ({ evicted }) => evicted),
  },
  {
    name: "coatcheck_audit_shortfall_bytes",
    kind: "gauge",
    unit: "By",
    labels: ["class"],
    meaning:
      "Memory that `security` or `routine` history will lack to reach `audit_retention` or `audit_events` at its current rate, on the Redis node that lacks most",
    read: ({ historyShortfall }) => byLabel(historyShortfall),
  },
  {
    name: "coatcheck_audit_missed_total",
    kind: "counter",
    unit: "{entry}",
    labels: ["partition", "stream"],
    meaning: "Audit entries deleted before any instance had exported them to its audit file",
    read: ({ sizes }) => byAuditStream(sizes, ({ missed }) => missed),
  },
  {
    name: "coatcheck_audit_exported_total",
    kind: "counter",
    unit: "{entry}",
    labels: [],
    meaning: "Audit entries that this instance has written to its audit file",
    read: ({ auditExported }) => [[auditExported]],
  },
  {
    name: "coatcheck_audit_export_failing",
    kind: "gauge",
    unit: "1",
    labels: [],
    meaning:
      "1 while this instance cannot write to its audit file, otherwise 0. The log gives the reason",
    read: ({ auditExportFails }) => [[auditExportFails ? 1 : 0]],
  },
  {
    name: "coatcheck_calls_in_flight",
    kind: "gauge",
    unit: "{call}",
    labels: [],
    meaning: "Unary calls and stream items that this instance is processing",
    read: ({ callsInFlight }) => [[callsInFlight]],
  },
  {
    name: "coatcheck_load_ratio",
    kind: "gauge",
    unit: "1",
    labels: ["source"],
    meaning:
      "Load as a fraction of its limit, for each source: `calls` (calls in flight), `weight` (their estimated cost), `event_loop` (event loop delay) and `store` (the wait for Redis). Load shedding starts when any source reaches 0.5",
    read: ({ loadRatios }) => byLabel(loadRatios),
  },
  {
    name: "coatcheck_queue_delay_seconds",
    kind: "gauge",
    unit: "s",
    labels: [],
    meaning:
      "How long the oldest call or stream item in the instance's queue has waited. The durations of unary calls do not include this wait",
    read: ({ queueDelayMs }) => [[queueDelayMs / 1000]],
  },
  {
    name: "coatcheck_concurrency_budget",
    kind: "gauge",
    unit: "{call}",
    labels: [],
    meaning:
      "Calls and stream items that the instance currently accepts at once. It falls while delays exceed `queue_delay_target`",
    read: ({ concurrencyBudget }) => [[concurrencyBudget]],
  },
  {
    name: "coatcheck_throttled_clients",
    kind: "gauge",
    unit: "{client}",
    labels: [],
    meaning:
      "Connections and item streams that use more than half of their share of the concurrency budget. Their further calls probably wait in the client",
    read: ({ throttledClients }) => [[throttledClients]],
  },
  {
    name: "coatcheck_connections",
    kind: "gauge",
    unit: "{connection}",
    labels: [],
    meaning: "Open gRPC connections, including unauthenticated ones",
    read: ({ connections }) => [[connections]],
  },
  {
    name: "coatcheck_held_bytes",
    kind: "gauge",
    unit: "By",
    labels: [],
    meaning:
      "Bytes buffered for requests that are arriving or being processed, and for responses that clients have not read",
    read: ({ heldBytes }) => [[heldBytes]],
  },
  {
    name: "coatcheck_propagation_waits_total",
    kind: "counter",
    unit: "{call}",
    labels: ["result"],
    meaning:
      "Revocations that waited for the propagation level REPLICATED or EVERYWHERE. The result is `reached`, or `short` if the call returned before reaching that level",
    read: ({ propagationWaits }) => byLabel(propagationWaits),
  },
  {
    name: "coatcheck_log_events_total",
    kind: "counter",
    unit: "{event}",
    labels: [],
    meaning: "Events appended to the revocation log by calls to this instance",
    read: ({ eventsAppended }) => [[eventsAppended]],
  },
  {
    name: "coatcheck_log_head_sequence",
    kind: "gauge",
    unit: "{event}",
    labels: ["partition"],
    meaning:
      "Sequence number of the newest event that this instance has read from the revocation log. It starts again whenever `coatcheck_log_generation` changes",
    read: ({ feeds }) => byPartition(feeds, ({ head }) => head?.sequence),
  },
  {
    name: "coatcheck_log_generation",
    kind: "gauge",
    unit: "us",
    labels: ["partition"],
    meaning:
      "Identifier of the revocation log's current timeline (its generation), as a Unix time in microseconds. A change means that Redis may have lost writes, as in a failover or a restore",
    read: ({ feeds }) => byPartition(feeds, ({ head }) => head?.generation),
  },
  {
    name: "coatcheck_log_window_events",
    kind: "gauge",
    unit: "{event}",
    labels: ["partition"],
    meaning:
      "Events retained in the revocation log. A client that falls further behind than this must validate its cached sessions again",
    read: ({ sizes }) => byPartition(sizes, ({ logEvents }) => logEvents),
  },
  {
    name: "coatcheck_ring_window_events",
    kind: "gauge",
    unit: "{event}",
    labels: ["partition"],
    meaning:
      "Recent revocation events that this instance buffers in memory. If a watch stream needs older events, the instance reads them from Redis",
    read: ({ feeds }) => byPartition(feeds, ({ ringEvents }) => ringEvents),
  },
  {
    name: "coatcheck_feed_age_seconds",
    kind: "gauge",
    unit: "s",
    labels: ["partition"],
    meaning:
      "Time since this instance last read the partition's revocation log. If this exceeds 1 second, the instance reports that it is not ready",
    read: ({ feeds }) => byPartition(feeds, ({ ageMs }) => ageMs / 1000),
  },
  {
    name: "coatcheck_pulls_total",
    kind: "counter",
    unit: "{pull}",
    labels: ["result"],
    meaning:
      "Times that this instance polled the revocation log for new events, by result: `ok` or `failed`",
    read: ({ pulls }) => byLabel(pulls),
  },
  {
    name: "coatcheck_tail_restarts_total",
    kind: "counter",
    unit: "{restart}",
    labels: [],
    meaning:
      "Times that this instance discarded a partition's buffered revocation events, because Redis may have lost writes (a new log generation) or the instance had missed events",
    read: ({ tailRestarts }) => [[tailRestarts]],
  },
  {
    name: "coatcheck_watchers",
    kind: "gauge",
    unit: "{stream}",
    labels: ["state"],
    meaning: "Open watch streams, by state: `live`, `catching-up` or `lagging`",
    read: ({ watchers }) => byLabel(watchers),
  },
  {
    name: "coatcheck_watcher_lag_events",
    kind: "gauge",
    unit: "{event}",
    labels: [],
    meaning: "Revocation events not yet sent to the watch stream that is furthest behind",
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
    meaning:
      "Watch streams closed, by cause: `ended` (the client disconnected), `drained` (shutdown or maximum age), `too-slow` (the client stopped reading) or `behind` (this instance lagged behind the client)",
    read: ({ watchersClosed }) => byLabel(watchersClosed),
  },
  {
    name: "coatcheck_resets_total",
    kind: "counter",
    unit: "{reset}",
    labels: ["reason"],
    meaning:
      "Times that a client could not resume a partition's revocation log from its position, and had to revalidate its cached sessions",
    read: ({ resets }) => byLabel(resets),
  },
  {
    name: "coatcheck_syncs_total",
    kind: "counter",
    unit: "{sync}",
    labels: [],
    meaning: "SyncRevocations calls that this instance has answered",
    read: ({ syncs }) => [[syncs]],
  },
  {
    name: "coatcheck_stale_accepts_total",
    kind: "counter",
    unit: "{answer}",
    labels: [],
    meaning:
      "Validations for which SDKs used a cached session older than the staleness bound, as `maxStaleOnErrorMs` allows while the authority is unavailable. The SDKs report this count",
    read: ({ staleAccepts }) => [[staleAccepts]],
  },
  {
    name: "coatcheck_store_connected",
    kind: "gauge",
    unit: "1",
    labels: ["store"],
    meaning: "1 while this instance is connected to its store, otherwise 0",
    read: ({ storeIsConnected, store }) => [[storeIsConnected ? 1 : 0, store]],
  },
  {
    name: "coatcheck_store_open_partitions",
    kind: "gauge",
    unit: "{partition}",
    labels: [],
    meaning:
      "Partitions that this instance is serving, out of 16. After a Redis connection breaks, a partition is not served until its revocation log has been read again",
    read: ({ storeOpenPartitions }) => [[storeOpenPartitions]],
  },
  {
    name: "coatcheck_store_outstanding",
    kind: "gauge",
    unit: "{session}",
    labels: [],
    meaning:
      "Redis commands that await a reply, including those that have timed out. A command for a batch of sessions counts once per session",
    read: ({ storeOutstanding }) => [[storeOutstanding]],
  },
  {
    name: "coatcheck_store_breaks_total",
    kind: "counter",
    unit: "{break}",
    labels: [],
    meaning: "Times that a Redis connection broke or moved to another Redis server",
    read: ({ storeDisconnects }) => [[storeDisconnects]],
  },
  {
    name: "coatcheck_store_events_lost_total",
    kind: "counter",
    unit: "{event}",
    labels: [],
    meaning:
      "Revocations that Redis lost in a failover or restore, and that this instance had in memory or applied from its journal",
    read: ({ storeEventsLost }) => [[storeEventsLost]],
  },
  {
    name: "coatcheck_store_events_reasserted_total",
    kind: "counter",
    unit: "{event}",
    labels: [],
    meaning:
      "Revocations that Redis lost in a failover or restore and that this instance wrote to Redis again. Only the first instance to restore a revocation counts it",
    read: ({ storeEventsReasserted }) => [[storeEventsReasserted]],
  },
  {
    name: "coatcheck_store_went_back",
    kind: "gauge",
    unit: "1",
    labels: ["history"],
    meaning:
      "1 for an hour after this instance found [evidence](../operations/backup.md#when-redis-went-back) that Redis went back to older data",
    read: ({ rollbackEvidence }) =>
      ROLLBACK_EVIDENCE.map((history) => [Number(rollbackEvidence.includes(history)), history]),
  },
  {
    name: "coatcheck_journal_incomplete",
    kind: "gauge",
    unit: "1",
    labels: [],
    meaning: "1 if the revocation journal may lack an event that a restore would need",
    read: ({ journal }) => [[Number(journal?.isIncomplete ?? false)]],
  },
  {
    name: "coatcheck_journal_loss_timestamp_seconds",
    kind: "gauge",
    unit: "s",
    labels: [],
    meaning:
      "Unix time up to which the revocation journal may lack events, so that earlier backups are not covered. It is 0 if the journal is complete, and the current time if the end of the loss is unknown",
    read: ({ journal }) => [[(journal?.lossUntilMs ?? 0) / 1000]],
  },
  {
    name: "coatcheck_journal_bytes",
    kind: "gauge",
    unit: "By",
    labels: [],
    meaning: "The size of the revocation journal, measured every minute. It is 0 without a journal",
    read: ({ journal }) => [[journal?.bytes ?? 0]],
  },
  {
    name: "coatcheck_store_voter_missing",
    kind: "gauge",
    unit: "1",
    labels: ["voter"],
    meaning:
      "1 if the voter has not voted for 5 s on this instance's Redis primary. Only an instance that votes or relies on votes reports it",
    read: ({ missingVoters }) =>
      missingVoters.map((isMissing, voter) => [Number(isMissing), String(voter)]),
  },
  {
    name: "coatcheck_store_replicas_in_sync",
    kind: "gauge",
    unit: "{replica}",
    labels: [],
    meaning:
      "Redis replicas that have loaded the primary's data and keep acknowledging it. In a cluster, the lowest number of any primary. Absent if Redis does not show them",
    read: ({ redundancy }) => ifKnown(redundancy?.replicasInSync),
  },
  {
    name: "coatcheck_store_sentinels_answering",
    kind: "gauge",
    unit: "{sentinel}",
    labels: [],
    meaning:
      "Sentinels that answer this instance, or that an answering Sentinel reaches. Absent without Sentinels",
    read: ({ redundancy }) => ifKnown(redundancy?.sentinelsAnswering),
  },
  {
    name: "coatcheck_store_redundancy_missing",
    kind: "gauge",
    unit: "{process}",
    labels: ["kind"],
    meaning:
      "How many `replicas` or `sentinels` Redis lacks of the [expected number](../operations/monitoring.md#redis-redundancy). Absent if that is unknown",
    read: ({ redundancy }) => [
      ...ifKnown(redundancy?.replicasMissing, "replicas"),
      ...ifKnown(redundancy?.sentinelsMissing, "sentinels"),
    ],
  },
  {
    name: "coatcheck_store_unfit_checks",
    kind: "gauge",
    unit: "{check}",
    labels: [],
    meaning:
      "Safety checks of `coatcheck doctor` that Redis failed when this instance last ran them. The log names the checks",
    read: ({ storeFailedChecks }) => [[storeFailedChecks.length]],
  },
  {
    name: "coatcheck_ready",
    kind: "gauge",
    unit: "1",
    labels: [],
    meaning: "1 while the gRPC health service reports SERVING, otherwise 0",
    read: ({ isReady }) => [[isReady ? 1 : 0]],
  },
  {
    name: "coatcheck_process_memory_bytes",
    kind: "gauge",
    unit: "By",
    labels: ["kind"],
    meaning:
      "Memory used by the process, by kind: `resident` (RSS), `heap` or `external` (buffers)",
    read: ({ memory }) => byLabel(memory),
  },
  {
    name: "coatcheck_process_cpu_seconds_total",
    kind: "counter",
    unit: "s",
    labels: [],
    meaning: "User and system CPU time used by the process",
    read: ({ cpuSeconds }) => [[cpuSeconds]],
  },
  {
    name: "coatcheck_event_loop_utilization",
    kind: "gauge",
    unit: "1",
    labels: [],
    meaning: "Fraction of the time since the last scrape during which the event loop was busy",
    read: ({ eventLoopUtilization }) => [[eventLoopUtilization]],
  },
  {
    name: "coatcheck_certificate_expiry_timestamp_seconds",
    kind: "gauge",
    unit: "s",
    labels: ["certificate"],
    meaning:
      "Unix time at which the certificates in use expire: the earliest expiry in the `server` chain, and the latest among the `client-ca` certificates",
    read: ({ certificateExpiries }) => byLabel(certificateExpiries),
  },
  {
    name: RELOAD_FAILING.name,
    kind: "gauge",
    unit: "1",
    labels: ["file"],
    meaning: RELOAD_FAILING.meaning,
    read: ({ rejectedFiles }) => RELOAD_FAILING.samples(rejectedFiles),
  },
  {
    name: "coatcheck_traced_calls_total",
    kind: "counter",
    unit: "{call}",
    labels: [],
    meaning:
      "Calls that were traced. If the rate reaches `traced_calls_max`, further calls are not traced",
    read: ({ tracedCalls }) => [[tracedCalls]],
  },
  {
    ...DROPPED_LOG_LINES,
    kind: "counter",
    unit: "{line}",
    labels: [],
    read: ({ logLinesDropped }) => [[logLinesDropped]],
  },
  {
    name: "coatcheck_build_info",
    kind: "gauge",
    unit: "1",
    labels: ["version", "store"],
    meaning: "Always 1. The labels give the server version and the kind of store",
    read: ({ version, store }) => [[1, version, store]],
  },
];

/** The histograms, which are updated as each event happens. */
export const HISTOGRAMS = {
  calls: {
    name: "rpc.server.call.duration",
    kind: "histogram",
    unit: "s",
    labels: ["rpc.method", "rpc.response.status_code"],
    meaning:
      "Time from the start of a call's handler until its status is sent. A watch stream is counted when it ends, a validation, write or Sync stream when it opens, and each of its items as a call of its unary method",
  },
  scripts: {
    name: "coatcheck_script_duration_seconds",
    kind: "histogram",
    unit: "s",
    labels: ["script", "result"],
    meaning:
      "Time from sending a Lua script to Redis until its reply. The result is `ok`, `refused` (nothing was applied) or `unknown` (the script may have been applied)",
  },
  sessions: {
    name: "coatcheck_session_duration_seconds",
    kind: "histogram",
    unit: "s",
    labels: [],
    meaning:
      "Lifetime of ended sessions, across all instances. Sessions that were replaced by a new session are excluded",
  },
} as const satisfies Readonly<Record<string, Instrument>>;

/** All metrics, in the order of the tables. */
export const INSTRUMENTS: readonly Instrument[] = [
  ...Object.values(HISTOGRAMS),
  ...OBSERVED_INSTRUMENTS,
];

/** Returns a name as Prometheus shows it. */
export function prometheusName(name: string): string {
  return name.replaceAll(".", "_");
}

function ifKnown(value: number | undefined, ...labels: readonly string[]): readonly Sample[] {
  return value === undefined ? [] : [[value, ...labels]];
}

function byLabel(counts: Counts): Sample[] {
  return [...counts].map(([name, count]): Sample => [count, name]);
}

function byMethod(failures: ReadonlyMap<string, Counts>): Sample[] {
  return [...failures].flatMap(([method, reasons]) =>
    [...reasons].map(([reason, count]): Sample => [count, method, reason]),
  );
}

/** Makes a sample for each stream of the audit trail. */
function byAuditStream(
  sizes: MetricsSnapshot["sizes"],
  read: (size: MetricsSnapshot["sizes"][number]["audit"][number]) => number,
): Sample[] {
  return sizes.flatMap(({ partition, audit }) =>
    audit.map((size): Sample => [read(size), String(partition), size.stream]),
  );
}

/** Makes a sample for each partition whose value is known. */
function byPartition<Row extends { readonly partition: number }>(
  rows: readonly Row[],
  read: (row: Row) => number | undefined,
): Sample[] {
  return rows.flatMap((row): Sample[] => {
    const value = read(row);
    return value === undefined ? [] : [[value, String(row.partition)]];
  });
}
