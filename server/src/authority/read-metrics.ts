import { SERVER_VERSION } from "../base/version.ts";
import type {
  Counts,
  MetricsSnapshot,
  MetricsSource,
  PartitionFeed,
} from "../telemetry/metrics-snapshot.ts";
import { stderr } from "../telemetry/output.ts";
import type { AuthorityContext } from "./context.ts";

/** Creates a source that collects metric values from the components of an authority instance. */
export function createMetricsSource(context: AuthorityContext): MetricsSource {
  let eventLoop = performance.eventLoopUtilization();
  return {
    calls: context.latencyMetrics.callStatistics.durations,
    scripts: context.latencyMetrics.scriptDurations,
    read: async () => {
      // If the store is unreachable, omit its sizes but still report the other metrics, because
      // operators need them most during an outage.
      const [sizes, missingVoters = []] = await Promise.all([
        context.store.measure().catch(() => []),
        context.store.missingVoters?.().catch(() => []),
      ]);
      const before = eventLoop;
      eventLoop = performance.eventLoopUtilization();
      return {
        ...readCounters(context),
        ...readWatch(context),
        ...readProcess(),
        eventLoopUtilization: performance.eventLoopUtilization(eventLoop, before).utilization,
        sizes,
        missingVoters,
      };
    },
  };
}

type WatchKey =
  | "feeds"
  | "pulls"
  | "tailRestarts"
  | "watchers"
  | "watcherLagEvents"
  | "watchersOpened"
  | "watchersClosed"
  | "resets";
type ProcessKey = "memory" | "cpuSeconds" | "logLinesDropped";

function readCounters(
  context: AuthorityContext,
): Omit<
  MetricsSnapshot,
  WatchKey | ProcessKey | "sizes" | "missingVoters" | "eventLoopUtilization"
> {
  const { counters, revocationCounters, latencyMetrics, store } = context;
  const storeHealth = store.health();
  return {
    version: SERVER_VERSION,
    store: store.kind,
    isReady: context.health.isReady,
    callsInFlight: context.overloadControl.shedder.inFlight,
    loadRatios: context.overloadControl.shedder.loadRatios,
    queueDelayMs: context.overloadControl.backpressure.delayMs,
    concurrencyBudget: context.overloadControl.backpressure.budget.size,
    throttledClients: context.overloadControl.backpressure.budget.throttled,
    connections: context.overloadControl.connections.size,
    heldBytes: context.overloadControl.heldBytes.bytes,
    outcomes: counters.outcomes,
    cacheRefusals: counters.cacheRefusals,
    sessionsCreated: counters.sessionsCreated,
    sessionsEnded: counters.ended,
    sessionsRejected: latencyMetrics.callStatistics.rejected,
    recoveries: counters.recoveries,
    audienceMisses: counters.audienceMisses,
    signedSessions: counters.signedSessions,
    callFailures: latencyMetrics.callStatistics.failures,
    limitRefusals: readLimitRefusals(context),
    handshakesClosed: new Map(Object.entries(context.overloadControl.handshakes.closed)),
    callsShed: context.overloadControl.shedder.counters.shed,
    deniedCallsDropped:
      context.pipeline.deniedCalls.dropped + context.pipeline.reportedMismatches.dropped,
    auditExported: context.auditFile?.written ?? 0,
    auditExportFails: context.auditFile?.isFailing ?? false,
    archiveExported: context.archiveFile?.written ?? 0,
    archiveMissed: context.archiveFile?.missed ?? 0,
    archiveExportFails: context.archiveFile?.isFailing ?? false,
    propagationWaits: new Map(Object.entries(context.propagation.results)),
    certificateExpiries: context.certificates?.current.expiries ?? new Map(),
    rejectedFiles: context.rejectedFiles(),
    tracedCalls: context.pipeline.tracer?.traced ?? 0,
    eventsAppended: counters.eventsAppended,
    syncs: revocationCounters.syncs,
    staleAccepts: revocationCounters.staleAccepts,
    storeIsConnected: storeHealth.isConnected,
    storeOpenPartitions: storeHealth.openPartitions,
    storeOutstanding: storeHealth.outstanding,
    storeDisconnects: storeHealth.disconnects,
    storeEventsLost: storeHealth.eventsLost,
    storeEventsReasserted: storeHealth.eventsReplayed,
    storeFailedChecks: storeHealth.failedChecks,
    rollbackEvidence: storeHealth.rollbackEvidence ?? [],
    redundancy: storeHealth.redundancy,
    journal: storeHealth.journal,
    historyShortfall: new Map(Object.entries(storeHealth.historyShortfall ?? {})),
  };
}

function readLimitRefusals({ overloadControl, watchers }: AuthorityContext): Counts {
  return new Map([...overloadControl.refusals, ["watchers_max", watchers.counters.refused]]);
}

function readWatch({ hub, watchers }: AuthorityContext): Pick<MetricsSnapshot, WatchKey> {
  const { pulls, pullsFailed, restarts, resets } = hub.counters;
  const states = new Map<string, number>([
    ["live", 0],
    ["catching-up", 0],
    ["lagging", 0],
  ]);
  let watcherLagEvents = 0;
  for (const { state, lagEvents } of watchers.list()) {
    states.set(state.state, (states.get(state.state) ?? 0) + 1);
    watcherLagEvents = Math.max(watcherLagEvents, lagEvents);
  }
  return {
    feeds: hub.tails.map((tail): PartitionFeed => ({
      partition: tail.partition,
      ageMs: tail.ageMs,
      ringEvents: tail.ring?.size ?? 0,
      head: tail.logHead,
    })),
    pulls: new Map([
      ["ok", pulls - pullsFailed],
      ["failed", pullsFailed],
    ]),
    tailRestarts: restarts,
    watchers: states,
    watcherLagEvents,
    watchersOpened: watchers.counters.opened,
    watchersClosed: new Map(Object.entries(watchers.counters.closed)),
    resets: new Map(Object.entries(resets)),
  };
}

function readProcess(): Pick<MetricsSnapshot, ProcessKey> {
  const { rss, heapUsed, external } = process.memoryUsage();
  const { user, system } = process.cpuUsage();
  return {
    memory: new Map([
      ["resident", rss],
      ["heap", heapUsed],
      ["external", external],
    ]),
    cpuSeconds: (user + system) / 1e6,
    logLinesDropped: stderr.dropped,
  };
}
