import { trace } from "@opentelemetry/api";

import { createArchiveFile } from "../audit/archive-file.ts";
import { createAuditFile } from "../audit/audit-file.ts";
import type { FileSink } from "../audit/file-sink.ts";
import { type Clock, systemClock } from "../base/clock.ts";
import { type Log, silentLog } from "../base/log.ts";
import type { Reloadable } from "../base/reloadable.ts";
import type { Limits } from "../configuration/limits.ts";
import { openSettings } from "../configuration/live-settings.ts";
import { limitsOf, type Settings } from "../configuration/settings.ts";
import { OverloadControl } from "../overload/overload-control.ts";
import { IncidentTracker } from "../revocations/log/incident-tracker.ts";
import { RevocationHub } from "../revocations/log/revocation-hub.ts";
import { POLLS_PER_BOUND, resolveWatchOptions } from "../revocations/log/watch-options.ts";
import { WatcherRegistry } from "../revocations/stream/watcher-registry.ts";
import { SyncClientRegistry } from "../revocations/sync/sync-client-registry.ts";
import { Authentication } from "../rpc/auth/authentication.ts";
import { DeniedCallAuditor, REPORTED_MISMATCH_CAPACITY } from "../rpc/auth/denied-call-auditor.ts";
import { StreamReauthorizer } from "../rpc/auth/stream-reauthorizer.ts";
import { PropagationWaiter } from "../rpc/common/propagation.ts";
import { HealthService } from "../rpc/health/health-service.ts";
import { AdmissionControl } from "../rpc/pipeline/admission-control.ts";
import { CallTracer } from "../rpc/pipeline/call-tracer.ts";
import { ItemStreamRegistry } from "../rpc/pipeline/item-stream-registry.ts";
import type { PipelineContext } from "../rpc/pipeline/pipeline-context.ts";
import type { RevocationCounters } from "../rpc/revocation/revocation-context.ts";
import { codecWithCurrentBound } from "../rpc/wire/event-codec.ts";
import type { ValidationOutcome } from "../session/outcome.ts";
import { MAX_STALENESS_MS } from "../session/policy.ts";
import {
  createMemoryStore,
  type MemoryStore,
  type MemoryStoreOptions,
} from "../store/memory/memory-store.ts";
import type { Store } from "../store/store.ts";
import { CallStatistics } from "../telemetry/call-statistics.ts";
import { Counters } from "../telemetry/counters.ts";
import { Durations } from "../telemetry/durations.ts";
import type { RejectedFiles } from "../telemetry/metrics-snapshot.ts";
import { CertificateFiles } from "../transport/certificate-files.ts";
import type { AuthorityOptions, InternalOptions } from "./authority.ts";
import {
  POLL_MAX_MS,
  POLL_MIN_MS,
  READINESS_INTERVAL_MS,
  READY_WITHIN_MS,
  REVOCATION_WAITS_MAX,
  WATCH_AGE_MAX_MS,
} from "./fixed-limits.ts";

/*
 * Constructs and connects the components of an authority instance, without starting them.
 * running-authority.ts starts and stops them, and grpc-server.ts registers the gRPC services.
 */

export interface AuthorityContext {
  /** The clock for the store and for watch streams. Call deadlines always use the system clock. */
  readonly clock: Clock;
  readonly log: Log;
  readonly startedAtMs: number;
  /** The staleness bound L, in ms. */
  readonly maxStalenessMs: number;
  readonly settings: Reloadable<Settings>;
  readonly limits: Limits;
  /** The TLS certificates, or undefined if the authority serves plaintext. */
  readonly certificates: CertificateFiles | undefined;
  readonly rejectedFiles: () => RejectedFiles;
  readonly store: Store;
  readonly deployment: DeploymentIdReader;
  readonly overloadControl: OverloadControl;
  /** The parts that every call shares. */
  readonly pipeline: PipelineContext;
  readonly itemStreams: ItemStreamRegistry;
  /** Tracks the revocations that wait for their requested propagation level. */
  readonly propagation: PropagationWaiter;
  readonly incidents: IncidentTracker;
  readonly syncClients: SyncClientRegistry;
  readonly hub: RevocationHub;
  readonly watchers: WatcherRegistry;
  readonly health: HealthService;
  readonly latencyMetrics: RecordedMetrics;
  readonly counters: Counters<ValidationOutcome>;
  readonly revocationCounters: RevocationCounters;
  /** Exports the audit trail to a file, if one is configured. */
  readonly auditFile: FileSink | undefined;
  /** Writes ended sessions to the archive file, if one is configured. */
  readonly archiveFile: FileSink | undefined;
}

/** Throws if the configuration or the certificates are invalid. */
export function createAuthorityContext(options: InternalOptions): AuthorityContext {
  const {
    clock = systemClock,
    log = silentLog,
    maxStalenessMs = MAX_STALENESS_MS.default,
    slotSecret,
  } = options;
  const latencyMetrics = new RecordedMetrics();
  const reauthorizer = new StreamReauthorizer();
  const settings = openSettings({
    path: options.configurationPath,
    text: options.configurationText,
    policies: options.policies ?? {},
    callers: options.callerDirectory,
    onChange: () => {
      reauthorizer.recheck();
    },
    log,
  });
  const limits = limitsOf(settings.current, options.limits);
  const certificates = options.tls && new CertificateFiles(options.tls, log, clock);
  const store = (options.createStore ?? memoryStoreFactory(limits))({
    maxStalenessMs,
    logRetention: limits.logEvents,
    logRetentionMs: limits.logRetentionMs,
    auditLength: options.noAudit === true ? 0 : limits.auditEvents,
    auditRetentionMs: limits.auditRetentionMs,
    keyring: () => settings.current.keyring,
    journalBytesMax: limits.journalBytesMax,
    commandTimeoutMs: limits.storeWaitMaxMs,
    clock,
    meter: latencyMetrics.recordStoreCommand,
  });
  const overloadControl = new OverloadControl({ ...limits, slotSecret }, clock, () =>
    readOrFallback(() => store.takeMinLatencyMs(), 0),
  );
  const tracer = options.otlp?.hasTraces === true ? buildTracer(limits) : undefined;
  const baseContext = { clock, log, maxStalenessMs, settings, limits, store, overloadControl };
  const pipeline = buildPipeline({ ...baseContext, latencyMetrics }, reauthorizer, tracer);
  const watchComponents = buildWatchComponents(baseContext, options.watch);
  return {
    ...baseContext,
    certificates,
    rejectedFiles: () => ({
      configuration: settings.isRejected,
      tls: certificates?.isRejected,
      "redis-credentials": options.areRedisCredentialsRejected?.(),
    }),
    pipeline,
    ...watchComponents,
    startedAtMs: systemClock.monotonicMs(),
    itemStreams: new ItemStreamRegistry({ clock: systemClock, limits }),
    propagation: new PropagationWaiter({
      store,
      clock: systemClock,
      waitingMax: REVOCATION_WAITS_MAX,
    }),
    deployment: new DeploymentIdReader(store),
    health: buildHealth({ clock, log, hub: watchComponents.hub, store }),
    latencyMetrics,
    counters: new Counters(),
    revocationCounters: { syncs: 0, staleAccepts: 0 },
    ...buildFileSinks(baseContext, options),
  };
}

/** Builds the writers of the audit file and the archive file. */
function buildFileSinks(
  { store, limits, log }: Pick<AuthorityContext, "store" | "limits" | "log">,
  { auditPath, archivePath }: AuthorityOptions,
): Pick<AuthorityContext, "auditFile" | "archiveFile"> {
  const sinkOptions = { clock: systemClock, log };
  const waitingMax = limits.archiveWaitingMax;
  return {
    auditFile:
      auditPath === undefined
        ? undefined
        : createAuditFile(store.audit, { ...sinkOptions, path: auditPath }),
    archiveFile:
      archivePath === undefined
        ? undefined
        : createArchiveFile(store, { ...sinkOptions, path: archivePath, waitingMax }),
  };
}

/** Builds the call tracer. It records spans only after the OTLP export has started. */
function buildTracer({ tracedCallsMax: callsMax }: Limits): CallTracer {
  return new CallTracer({ tracer: trace.getTracer("coatcheck"), clock: systemClock, callsMax });
}

/** Builds the authentication, admission control and instrumentation that wrap every handler. */
function buildPipeline(
  context: Pick<
    AuthorityContext,
    "log" | "settings" | "overloadControl" | "store" | "latencyMetrics"
  >,
  reauthorizer: StreamReauthorizer,
  tracer: CallTracer | undefined,
): PipelineContext {
  const { log, settings, overloadControl, store, latencyMetrics } = context;
  // The callers are looked up on every call, because a reload can change them.
  const authentication = new Authentication(() => settings.current.callers);
  const { claims: connections, shedder } = overloadControl;
  const auditorContext = { clock: systemClock, log, authentication, trail: store.audit };
  return {
    clock: systemClock,
    log,
    admission: new AdmissionControl({ authentication, connections, shedder }),
    reauthorizer,
    deniedCalls: new DeniedCallAuditor(auditorContext),
    reportedMismatches: new DeniedCallAuditor({
      ...auditorContext,
      capacity: REPORTED_MISMATCH_CAPACITY,
    }),
    meter: latencyMetrics.callStatistics,
    tracer,
  };
}

/** Builds the gRPC health service, which reports whether this instance is ready for traffic. */
function buildHealth({
  clock,
  log,
  hub,
  store,
}: Pick<AuthorityContext, "clock" | "log" | "hub" | "store">): HealthService {
  return new HealthService({
    clock,
    // Revocations and other calls use separate Redis connections, and readiness requires both.
    storeUnavailableMs: () => {
      const storeUnavailableMs = readOrFallback(() => store.health().unavailableMs, undefined);
      return hub
        .msSinceLastPulls()
        .map((ageMs, partition) => Math.max(ageMs, storeUnavailableMs?.[partition] ?? Infinity));
    },
    isJoining: () => readOrFallback(() => store.health().isJoining === true, false),
    readyWithinMs: READY_WITHIN_MS,
    intervalMs: READINESS_INTERVAL_MS,
    log,
  });
}

/**
 * Returns `fallback` if `read` throws. Timers call this, and an error in a timer would stop the
 * process.
 */
function readOrFallback<Value>(read: () => Value, fallback: Value): Value {
  try {
    return read();
  } catch {
    return fallback;
  }
}

/** Builds the components that read the revocation log and send its events to watch streams. */
function buildWatchComponents(
  context: Pick<AuthorityContext, "clock" | "limits" | "store" | "maxStalenessMs">,
  overrides: AuthorityOptions["watch"],
): Pick<AuthorityContext, "incidents" | "syncClients" | "hub" | "watchers"> {
  const { clock, limits, store, maxStalenessMs } = context;
  const incidents = new IncidentTracker(clock, maxStalenessMs);
  const watchContext = {
    clock,
    codec: codecWithCurrentBound(() => incidents.maxStalenessMs),
    options: resolveWatchOptions({
      pullIntervalMs: Math.min(
        Math.max(POLL_MIN_MS, maxStalenessMs / POLLS_PER_BOUND),
        POLL_MAX_MS,
      ),
      watchAgeMaxMs: WATCH_AGE_MAX_MS,
      watchersMax: limits.watchersMax,
      ringCapacity: limits.watchRingEvents,
      logRetentionMs: limits.logRetentionMs,
      ...overrides,
      maxStalenessMs,
    }),
  };
  const hub = new RevocationHub({ ...watchContext, log: incidents.observe(store.log) });
  const watchers = new WatcherRegistry({ ...watchContext, hub });
  const syncClients = new SyncClientRegistry(clock, watchers.isStreaming.bind(watchers));
  return { incidents, syncClients, hub, watchers };
}

/** Returns a factory for a memory store with the configured limits. */
function memoryStoreFactory({
  memorySessionsMax: sessionsMax,
  memoryRequestsMax: requestsMax,
}: Limits): (options: MemoryStoreOptions) => MemoryStore {
  return (options) => createMemoryStore({ sessionsMax, requestsMax, ...options });
}

/** Reads the deployment id, which identifies the store's data set, and remembers the last value. */
class DeploymentIdReader {
  readonly #store: Pick<Store, "deploymentId">;
  #lastReadId = "";

  constructor(store: Pick<Store, "deploymentId">) {
    this.#store = store;
  }

  /** The most recently read id, or an empty string before the first read. */
  get lastReadId(): string {
    return this.#lastReadId;
  }

  /**
   * Reads the id from the store on every call, because the store's data may have been replaced
   * (F-23). Rejects if the store has never been reached.
   */
  async read(): Promise<string> {
    this.#lastReadId = await this.#store.deploymentId();
    return this.#lastReadId;
  }
}

/** Records the durations of calls and Redis scripts. Other metrics are read at collection time. */
class RecordedMetrics {
  readonly callStatistics = new CallStatistics();
  /** The durations of scripts, by name and result. */
  readonly scriptDurations = new Durations();
  readonly recordStoreCommand = (name: string, result: string, durationMs: number): void => {
    this.scriptDurations.add(name, result, durationMs);
  };
}
