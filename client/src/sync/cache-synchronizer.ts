import type { Clock } from "../base/clock.ts";
import { SessionAuthorityError, type FailureDetails } from "../base/errors.ts";
import { type Instant, instantOf } from "../base/instant.ts";
import type { Logger } from "../base/logger.ts";
import type { Randomness } from "../base/random.ts";
import { PARTITION_COUNT } from "../base/revision.ts";
import type { LogChanges } from "../cache/log-follower.ts";
import { leaseHolds, type PartitionState } from "../cache/partition-state.ts";
import type { ValidationCache } from "../cache/validation-cache.ts";
import { inBackground } from "../tracing/background.ts";
import type { Transport, WatchCall } from "../transport/transport.ts";
import { Coverage } from "./coverage.ts";
import { FailureTracker, type NotedFailure } from "./failure-tracker.ts";
import { KnownPosition } from "./known-position.ts";
import { StreamLoop } from "./stream-loop.ts";
import type { SyncContext, SyncCounters, LogSource } from "./sync-context.ts";
import { SyncLoop, type StaleAcceptReport } from "./sync-loop.ts";

interface CacheSynchronizerOptions {
  readonly transport: Transport;
  readonly cache: ValidationCache;
  readonly clock: Clock;
  readonly randomness: Randomness;
  readonly logger: Logger | undefined;
  /** The authority's address, in a form that is safe to log. */
  readonly target: string;
  /** How this client identifies itself to the authority. */
  readonly identity: Pick<WatchCall, "tenantIds" | "clientName" | "instanceId" | "sdkVersion">;
  /** The longest staleness bound that is accepted from the authority, in ms. */
  readonly maxStalenessMs: number;
  /** The staleness bound to assume until the authority reports its own, in ms. */
  readonly initialStalenessMs: number;
  /**
   * The smallest bound from which intervals and deadlines are derived, in ms. It never extends a
   * lease.
   */
  readonly minStalenessMs: number;
  /** The client's default deadline, in ms. */
  readonly deadlineMs: number;
  readonly onChanges: (changes: LogChanges) => void;
  /** Called when a Sync was applied or failed. */
  readonly onSynced: () => void;
}

/** How often `ready` rechecks the state, in ms. The timer also keeps the process alive. */
const RECHECK_MS = 1_000;
/** How long `ready` waits before it warns, in ms. */
const READY_WARNING_MS = 10_000;

/**
 * Keeps the cache up to date by running the Sync loop, which guarantees the staleness bound, and
 * the watch stream, which lowers latency. It starts on first use and runs until it is closed.
 */
export class CacheSynchronizer {
  readonly counters: SyncCounters = {
    syncs: 0,
    syncFailures: 0,
    streamsOpened: 0,
    streamsEnded: 0,
    resets: {},
  };
  readonly coverage: Coverage;
  readonly knownPosition: KnownPosition;
  readonly #options: CacheSynchronizerOptions;
  readonly #sync: SyncLoop;
  readonly #stream: StreamLoop;
  readonly #failures: FailureTracker;
  readonly #waiters = new Set<() => void>();
  #deploymentId = "";
  #boundMs: number;
  #lifecycle: "idle" | "running" | "closed" = "idle";
  #staleReport: StaleAcceptReport = { allowsStaleResults: false, staleAcceptCount: 0 };
  #isCachingStopped = false;
  /** True if a warning has been given since `ready` last resolved. */
  #hasWarnedOfWait = false;
  #lastState: Freshness = "cold";

  constructor(options: CacheSynchronizerOptions) {
    this.#options = options;
    this.coverage = new Coverage(options.identity.tenantIds);
    this.#boundMs = Math.min(options.initialStalenessMs, options.maxStalenessMs);
    this.#failures = new FailureTracker(options.clock, options.logger);
    this.knownPosition = new KnownPosition({
      clock: options.clock,
      deadlineMs: options.deadlineMs,
      partitions: () => options.cache.partitions,
      boundMs: () => this.#boundMs,
      syncNow: () => {
        this.start();
        return this.#sync.hurry();
      },
    });
    const context = this.#context();
    this.#stream = new StreamLoop(context);
    this.#sync = new SyncLoop(context, {
      takeStaleReport: () => this.#takeStaleReport(),
      restoreStaleReport: ({ staleAcceptCount }) => {
        this.#addStaleAccepts(staleAcceptCount);
      },
      onEventsMissed: () => {
        this.#stream.expectMessage();
      },
      onSyncFinished: (sentAt, failure) => {
        this.knownPosition.onSyncFinished(sentAt, failure);
        this.#reportState();
        options.onSynced();
      },
    });
  }

  /**
   * The current staleness bound, in ms. It is used for intervals and deadlines, never as a lease.
   */
  get boundMs(): number {
    return this.#boundMs;
  }

  get isStreaming(): boolean {
    return this.#stream.isOpen;
  }

  /** The deployment that the log position belongs to; empty until the first response. */
  get deploymentId(): string {
    return this.#deploymentId;
  }

  /** The last failure of a Sync or of the stream; undefined if there was none. */
  get lastFailure(): NotedFailure | undefined {
    return this.#failures.last;
  }

  /** The time of the last successful Sync; undefined if there was none. */
  get syncedAt(): Instant | undefined {
    return this.#failures.syncedAt;
  }

  state(): Freshness {
    return cacheFreshness(this.#options.cache, instantOf(this.#options.clock));
  }

  /** Starts both loops; does nothing once they run or are closed. */
  start(): void {
    if (this.#lifecycle !== "idle") return;
    this.#lifecycle = "running";
    this.#sync.start();
    inBackground(() => {
      this.#stream.start();
    });
  }

  /** Stops the stream and all timers. Pending `ready` calls reject. */
  close(): void {
    this.#lifecycle = "closed";
    this.#sync.close();
    this.#stream.close();
    this.knownPosition.stopWaiting();
    this.#wakeAll();
  }

  /**
   * Resolves once the cache is fresh or the authority has turned caching off. Rejects once Syncs
   * fail for a persistent cause. Failures from before the call are ignored, because the cause may
   * have been fixed.
   */
  async ready(signal: AbortSignal | undefined): Promise<void> {
    // Syncs use a separate connection, so connect now to spare the first validation a handshake.
    inBackground(() => {
      this.#options.transport.connect();
    });
    this.start();
    const { persistent: earlierFailure } = this.#failures;
    const warnAtMs = this.#options.clock.monotonicMs() + READY_WARNING_MS;
    while (!this.#isReady()) {
      const { persistent: failure } = this.#failures;
      if (failure !== undefined && failure !== earlierFailure)
        throw notReadyError(failure.message, failure);
      if (this.#lifecycle === "closed") {
        throw notReadyError("the client has been closed", { reason: "closed" });
      }
      if (signal?.aborted === true) {
        const { last } = this.#failures;
        const reason = last === undefined ? "" : ` (last failure: ${last.cause})`;
        throw notReadyError(`the AbortSignal was aborted${reason}`, { reason: "cancelled" });
      }
      if (this.#options.clock.monotonicMs() >= warnAtMs) this.#warnOfWait();
      await this.#nextChange(signal);
    }
    this.#hasWarnedOfWait = false;
  }

  /** Records that a caller accepts stale results. The next Sync reports this to the authority. */
  recordStaleAllowed(): void {
    if (!this.#staleReport.allowsStaleResults)
      this.#staleReport = { ...this.#staleReport, allowsStaleResults: true };
  }

  /** Counts a stale result, for the next Sync to report. */
  recordStaleAccept(): void {
    this.#addStaleAccepts(1);
  }

  #addStaleAccepts(count: number): void {
    this.#staleReport = {
      ...this.#staleReport,
      staleAcceptCount: this.#staleReport.staleAcceptCount + count,
    };
  }

  /** Warns even without a logger, because a service that awaits `ready` would hang silently. */
  #warnOfWait(): void {
    if (this.#hasWarnedOfWait) return;
    this.#hasWarnedOfWait = true;
    const { logger, target } = this.#options;
    const message = `ready() has waited ${READY_WARNING_MS / 1_000} s for the authority at ${target}, and keeps waiting`;
    const why = this.#failures.describe();
    if (logger !== undefined) logger.warn(message, { why });
    else process.emitWarning(`Coatcheck: ${message}: ${why}`);
  }

  async #nextChange(signal: AbortSignal | undefined): Promise<void> {
    await new Promise<void>((resolve) => {
      const { clock } = this.#options;
      const wake = (): void => {
        timer.cancel();
        this.#waiters.delete(wake);
        signal?.removeEventListener("abort", wake);
        resolve();
      };
      const timer = clock.setTimer(RECHECK_MS, wake, "keeps-alive");
      this.#waiters.add(wake);
      signal?.addEventListener("abort", wake);
    });
  }

  #wakeAll(): void {
    for (const wake of [...this.#waiters]) wake();
  }

  #takeStaleReport(): StaleAcceptReport {
    const report = this.#staleReport;
    this.#staleReport = { ...report, staleAcceptCount: 0 };
    return report;
  }

  #reportState(): void {
    const state = this.state();
    if (state !== this.#lastState) {
      this.#options.logger?.info("revocation cache changed state", {
        from: this.#lastState,
        state,
      });
      this.#lastState = state;
    }
    if (this.#isReady() || this.#failures.persistent !== undefined) this.#wakeAll();
  }

  /**
   * True if the cache is fresh or the authority has turned caching off, which must not block a
   * service's startup. A look-back delays it briefly.
   */
  #isReady(): boolean {
    return this.#isCachingStopped || (this.state() === "fresh" && !this.#sync.delaysReady);
  }

  #context(): SyncContext {
    const { transport, cache, clock, randomness, logger } = this.#options;
    return {
      transport,
      cache,
      clock,
      randomness,
      logger,
      counters: this.counters,
      failures: this.#failures,
      watchCall: () => this.#watchCall(),
      boundMs: () => this.#boundMs,
      updateBound: (maxStalenessMs) => {
        this.#isCachingStopped = maxStalenessMs <= 0;
        if (this.#isCachingStopped) return;
        const { minStalenessMs } = this.#options;
        const cappedMs = Math.min(maxStalenessMs, this.#options.maxStalenessMs);
        this.#boundMs = Math.max(cappedMs, minStalenessMs);
      },
      checkSource: (source) =>
        this.#checkDeployment(source.deploymentId) && this.#checkCoverage(source),
      startOver: (cause) => {
        this.#startOver(cause);
      },
      report: (changes) => {
        this.#report(changes);
      },
    };
  }

  #watchCall(): WatchCall {
    const { tenantIds, clientName, instanceId, sdkVersion } = this.#options.identity;
    const position = this.#options.cache.position();
    return {
      position,
      tenantIds,
      deploymentId: position.length === 0 ? "" : this.#deploymentId,
      clientName,
      instanceId,
      sdkVersion,
    };
  }

  #checkDeployment(deploymentId: string): boolean {
    if (this.#deploymentId === "" || this.#deploymentId === deploymentId) {
      this.#deploymentId = deploymentId;
      return true;
    }
    this.#startOver("the response came from a different deployment");
    return false;
  }

  #checkCoverage({ coverage }: LogSource): boolean {
    if (this.coverage.update(coverage)) return true;
    this.#startOver("the set of tenants that this client may access has changed");
    return false;
  }

  /**
   * Clears the cache and the log position, which is meaningless for another deployment or other
   * tenants.
   */
  #startOver(cause: string): void {
    this.#options.logger?.warn(
      "cannot resume the revocation log; the client is clearing its cache and will resynchronize",
      { cause },
    );
    this.#deploymentId = "";
    this.coverage.forget();
    this.knownPosition.onStartOver();
    this.#options.cache.clear();
    this.#sync.restart();
    this.#stream.restart();
    const partitions = Array.from({ length: PARTITION_COUNT }, (_, partition) => partition);
    this.#report({
      events: [],
      resets: partitions.map((partition) => ({ partition, cause: "gap" })),
    });
    this.#reportState();
  }

  #report(changes: LogChanges): void {
    this.knownPosition.onAdvanced();
    const { resets } = this.counters;
    for (const { cause } of changes.resets) resets[cause] = (resets[cause] ?? 0) + 1;
    if (changes.events.length > 0 || changes.resets.length > 0) this.#options.onChanges(changes);
  }
}

function notReadyError(
  cause: string,
  { reason, connectionFailure }: Pick<FailureDetails, "reason" | "connectionFailure">,
): SessionAuthorityError {
  return new SessionAuthorityError({
    reason,
    connectionFailure,
    applied: "no",
    message: `The client did not become ready: ${cause}`,
  });
}

/**
 * The state of a client's cache.
 *
 * - `fresh`: the client has recently confirmed that it knows all revocations (its cache lease is
 *   valid), and serves validations from its cache.
 * - `jeopardy`: the cache lease has expired, so the client may have missed revocations. The client
 *   uses only cached sessions that are younger than the staleness bound, and validates all others
 *   with the authority. Older cached sessions become usable again once the client has received
 *   every revocation event that it missed.
 * - `cold`: the client does not yet know its position in the revocation log, and caches nothing.
 */
export type Freshness = "fresh" | "jeopardy" | "cold";

export function partitionFreshness(state: PartitionState, now: Instant): Freshness {
  if (state.appliedRevision === undefined) return "cold";
  const { lease } = state;
  if (lease === undefined) return "jeopardy";
  return leaseHolds(lease, now) ? "fresh" : "jeopardy";
}

/** Returns the overall state: fresh or cold if every partition is, and jeopardy otherwise. */
function cacheFreshness(cache: ValidationCache, now: Instant): Freshness {
  if (cache.isFresh(now)) return "fresh";
  return cache.partitions.every((state) => state.appliedRevision === undefined)
    ? "cold"
    : "jeopardy";
}
