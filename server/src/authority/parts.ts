import { trace } from "@opentelemetry/api";

import { createArchiveFile } from "../audit/archive-file.js";
import { createAuditFile } from "../audit/audit-file.js";
import type { FileSink } from "../audit/file-sink.js";
import { type Clock, systemClock } from "../base/clock.js";
import { type Log, silentLog } from "../base/log.js";
import type { Limits } from "../configuration/limits.js";
import { type LiveSettings, openSettings } from "../configuration/live-settings.js";
import { limitsOf } from "../configuration/settings.js";
import { AdmissionControl } from "../rpc/admission/admission-control.js";
import { Authentication } from "../rpc/admission/authentication.js";
import { DeniedCalls, REPORTED } from "../rpc/admission/denied-calls.js";
import { Guards } from "../rpc/admission/guards.js";
import { StreamGrants } from "../rpc/admission/stream-grants.js";
import type { CallEnvironment } from "../rpc/calls/call-environment.js";
import { CallTracer } from "../rpc/calls/call-tracer.js";
import { RevocationWaits } from "../rpc/calls/revocation-waits.js";
import { Health } from "../rpc/probes/health.js";
import type { RevocationCounters } from "../rpc/revocation/revocation-environment.js";
import { codecGranting } from "../rpc/wire/event-codec.js";
import type { ValidationOutcome } from "../session/outcome.js";
import { MAX_STALENESS_MS } from "../session/staleness.js";
import {
  createMemoryStore,
  type MemoryStore,
  type MemoryStoreOptions,
} from "../store/memory/memory-store.js";
import type { Store } from "../store/store.js";
import { Counters } from "../telemetry/counters.js";
import { Measurements } from "../telemetry/measurements.js";
import { CertificateFiles } from "../transport/certificate-files.js";
import { WatcherRegistry } from "../watch/stream/watcher-registry.js";
import { SyncedInstances } from "../watch/sync/synced-instances.js";
import { IncidentBoard } from "../watch/tail/incident-board.js";
import { RevocationHub } from "../watch/tail/revocation-hub.js";
import { resolveWatchOptions } from "../watch/tail/watch-options.js";
import type { AuthorityOptions } from "./authority.js";
import { DeploymentId } from "./deployment-id.js";
import {
  READINESS_INTERVAL_MS,
  READY_WITHIN_MS,
  WAITING_MAX,
  WATCH_AGE_MAX_MS,
} from "./fixed-limits.js";

/*
 * Builds everything an authority is made of, and wires it. Nothing runs yet: what starts
 * and stops, in which order, is in running-authority.ts, and which services the server
 * gets is in grpc-server.ts.
 */

/** The parts of an authority. */
export interface AuthorityParts {
  /** The clock of the store and the watch; deadlines of calls are the system's. */
  readonly clock: Clock;
  readonly log: Log;
  readonly startedAtMs: number;
  /** The staleness bound L, in ms. */
  readonly maxStalenessMs: number;
  readonly settings: LiveSettings;
  readonly limits: Limits;
  /** The certificates; undefined: plaintext. */
  readonly certificates: CertificateFiles | undefined;
  readonly store: Store;
  readonly deployment: DeploymentId;
  readonly guards: Guards;
  /** The parts that every call shares. */
  readonly calls: CallEnvironment;
  /** The waits of revocations. */
  readonly waits: RevocationWaits;
  readonly incidents: IncidentBoard;
  readonly instances: SyncedInstances;
  readonly hub: RevocationHub;
  readonly watchers: WatcherRegistry;
  readonly health: Health;
  readonly measured: Measurements;
  readonly counters: Counters<ValidationOutcome>;
  readonly revocationCounters: RevocationCounters;
  /** The second sink of the audit trail; undefined: there is none. */
  readonly auditFile: FileSink | undefined;
  /** The sink of ended sessions; undefined: there is none. */
  readonly archiveFile: FileSink | undefined;
}

/** Builds the parts. Throws where the configuration or the certificates cannot be used. */
export function buildParts(options: AuthorityOptions): AuthorityParts {
  const {
    clock = systemClock,
    log = silentLog,
    maxStalenessMs = MAX_STALENESS_MS.default,
  } = options;
  const measured = new Measurements();
  const grants = new StreamGrants();
  const settings = openSettings({
    path: options.configurationPath,
    policies: options.policies ?? {},
    onChange: () => {
      grants.recheck();
    },
    log,
  });
  const limits = limitsOf(settings.current, options.limits);
  const certificates = options.tls && new CertificateFiles(options.tls, log);
  const store = (options.createStore ?? memoryStoreWithin(limits))({
    maxStalenessMs,
    logRetention: limits.logEvents,
    auditLength: options.noAudit === true ? 0 : limits.auditEvents,
    auditRetentionMs: limits.auditRetentionMs,
    commandTimeoutMs: limits.storeWaitMaxMs,
    clock,
    meter: measured.command,
  });
  const guards = new Guards(limits, clock, () => readOr(() => store.leastWaitMs(), 0));
  const tracer = options.otlp?.hasTraces === true ? buildTracer(limits) : undefined;
  const calls = buildCalls({ log, settings, guards, store, measured }, grants, tracer);
  const watch = buildWatch({ clock, limits, store, maxStalenessMs }, options.watch);
  return {
    ...{ clock, log, maxStalenessMs, settings, limits, certificates, store, guards, calls },
    ...watch,
    startedAtMs: systemClock.monotonicMs(),
    waits: new RevocationWaits({ store, clock: systemClock, waitingMax: WAITING_MAX }),
    deployment: new DeploymentId(store),
    health: buildHealth({ clock, log, hub: watch.hub, store }),
    measured,
    counters: new Counters(),
    revocationCounters: { syncs: 0, staleAccepts: 0 },
    ...buildSinks({ store, limits, log }, options),
  };
}

/** Builds what writes to files. */
function buildSinks(
  { store, limits, log }: Pick<AuthorityParts, "store" | "limits" | "log">,
  { auditPath, archivePath }: AuthorityOptions,
): Pick<AuthorityParts, "auditFile" | "archiveFile"> {
  const file = { clock: systemClock, log };
  const waitingMax = limits.archiveWaitingMax;
  return {
    auditFile:
      auditPath === undefined
        ? undefined
        : createAuditFile(store.audit, { ...file, path: auditPath }),
    archiveFile:
      archivePath === undefined
        ? undefined
        : createArchiveFile(store, { ...file, path: archivePath, waitingMax }),
  };
}

/** Builds the tracer of calls. It records once the export has started. */
function buildTracer({ tracedCallsMax: callsMax }: Limits): CallTracer {
  return new CallTracer({ tracer: trace.getTracer("coatcheck"), clock: systemClock, callsMax });
}

/** Builds what stands in front of every handler. */
function buildCalls(
  parts: Pick<AuthorityParts, "log" | "settings" | "guards" | "store" | "measured">,
  grants: StreamGrants,
  tracer: CallTracer | undefined,
): CallEnvironment {
  const { log, settings, guards, store, measured } = parts;
  // Asked at each call, because callers can be configured anew.
  const authentication = new Authentication(() => settings.current.callers);
  const { claims: connections, overload } = guards;
  const trail = { clock: systemClock, log, authentication, trail: store.audit };
  return {
    clock: systemClock,
    log,
    admission: new AdmissionControl({ authentication, connections, overload }),
    grants,
    denied: new DeniedCalls(trail),
    reported: new DeniedCalls({ ...trail, capacity: REPORTED }),
    meter: measured.calls,
    tracer,
  };
}

/** Builds what says if traffic may come here. */
function buildHealth({
  clock,
  log,
  hub,
  store,
}: Pick<AuthorityParts, "clock" | "log" | "hub" | "store">): Health {
  return new Health({
    clock,
    // Revocations and the calls of others go two ways to the store, and both have to serve.
    unservedMs: () => {
      const unservedMs = readOr(() => store.condition().unservedMs, undefined);
      return hub
        .readiness()
        .map((ageMs, partition) => Math.max(ageMs, unservedMs?.[partition] ?? Infinity));
    },
    readyWithinMs: READY_WITHIN_MS,
    intervalMs: READINESS_INTERVAL_MS,
    log,
  });
}

/** Reads what the store tells of itself. Timers ask, and an error there would end the process. */
function readOr<Value>(read: () => Value, otherwise: Value): Value {
  try {
    return read();
  } catch {
    return otherwise;
  }
}

/** Builds what follows the log of revocations and tells it to watchers. */
function buildWatch(
  parts: Pick<AuthorityParts, "clock" | "limits" | "store" | "maxStalenessMs">,
  overrides: AuthorityOptions["watch"],
): Pick<AuthorityParts, "incidents" | "instances" | "hub" | "watchers"> {
  const { clock, limits, store, maxStalenessMs } = parts;
  const incidents = new IncidentBoard(clock, maxStalenessMs);
  const watch = {
    clock,
    codec: codecGranting(() => incidents.maxStalenessMs),
    options: resolveWatchOptions({
      watchAgeMaxMs: WATCH_AGE_MAX_MS,
      watchersMax: limits.watchersMax,
      ringCapacity: limits.watchRingEvents,
      ...overrides,
      maxStalenessMs,
    }),
  };
  const hub = new RevocationHub({ ...watch, log: incidents.observe(store.log) });
  const watchers = new WatcherRegistry({ ...watch, hub });
  const instances = new SyncedInstances(clock, watchers.isStreaming.bind(watchers));
  return { incidents, instances, hub, watchers };
}

/** Returns the maker of a memory store that keeps to the limits of the configuration. */
function memoryStoreWithin({
  memorySessionsMax: sessionsMax,
  memoryRequestsMax: requestsMax,
}: Limits): (options: MemoryStoreOptions) => MemoryStore {
  return (options) => createMemoryStore({ sessionsMax, requestsMax, ...options });
}
