import type { Clock } from "../base/clock.js";
import { SessionAuthorityError, type FailureDetails } from "../base/errors.js";
import { instantOf } from "../base/instant.js";
import type { Logger } from "../base/logger.js";
import type { Randomness } from "../base/random.js";
import { PARTITION_COUNT } from "../base/revision.js";
import type { Changes } from "../cache/log-follower.js";
import type { ValidationCache } from "../cache/validation-cache.js";
import type { Transport, WatchCall } from "../transport/transport.js";
import { Coverage } from "./coverage.js";
import { FailureReport, type NotedFailure } from "./failure-report.js";
import type { FreshnessContext, FreshnessCounters, Source } from "./freshness-context.js";
import { cacheFreshness, type Freshness } from "./freshness.js";
import { StreamLoop } from "./stream-loop.js";
import { SyncLoop, type StaleReport } from "./sync-loop.js";

/** The names of this client, as operators see them. */
interface WatchIdentity {
  readonly tenantIds: readonly string[];
  readonly clientName: string;
  readonly instanceId: string;
  readonly sdkVersion: string;
}

/** The parts and bounds of the watch. */
interface RevocationWatchOptions {
  readonly transport: Transport;
  readonly cache: ValidationCache;
  readonly clock: Clock;
  readonly randomness: Randomness;
  readonly logger: Logger | undefined;
  readonly identity: WatchIdentity;
  /** The longest staleness bound that is accepted from the authority, in ms. */
  readonly maxStalenessMs: number;
  /** The bound to assume until the authority has told its own, in ms. */
  readonly initialStalenessMs: number;
  /** The least bound that intervals and deadlines are made of, in ms. Leases stay as granted. */
  readonly minStalenessMs: number;
  readonly onChanges: (changes: Changes) => void;
  /** Called when a Sync was applied or failed. */
  readonly onSynced: () => void;
}

/** The interval at which a caller of `ready` looks again, in ms. Its timer keeps the process alive. */
const RECHECK_MS = 1_000;

/**
 * Keeps the cache up to date: Sync for safety, the stream for latency. It starts
 * when it is first needed and goes on until it is closed.
 */
export class RevocationWatch {
  readonly counters: FreshnessCounters = {
    syncs: 0,
    syncFailures: 0,
    streamsOpened: 0,
    streamsEnded: 0,
    resets: {},
  };
  readonly coverage: Coverage;
  readonly #options: RevocationWatchOptions;
  readonly #sync: SyncLoop;
  readonly #stream: StreamLoop;
  readonly #failures: FailureReport;
  readonly #waiting = new Set<() => void>();
  #deploymentId = "";
  #boundMs: number;
  #life: "idle" | "running" | "closed" = "idle";
  #stale: StaleReport = { isAllowed: false, accepts: 0 };
  #isCachingStopped = false;
  #lastState: Freshness = "cold";

  constructor(options: RevocationWatchOptions) {
    this.#options = options;
    this.coverage = new Coverage(options.identity.tenantIds);
    this.#boundMs = Math.min(options.initialStalenessMs, options.maxStalenessMs);
    this.#failures = new FailureReport(options.clock, options.logger);
    const context = this.#context();
    this.#stream = new StreamLoop(context);
    this.#sync = new SyncLoop(context, {
      takeStaleReport: () => this.#takeStaleReport(),
      returnStaleReport: ({ accepts }) => {
        this.#addStaleAccepts(accepts);
      },
      onSettled: () => {
        this.#noteState();
        options.onSynced();
      },
    });
  }

  /** The staleness bound as it is known now, in ms, for intervals and deadlines: never a lease. */
  get boundMs(): number {
    return this.#boundMs;
  }

  /** True while a stream is open. */
  get isStreaming(): boolean {
    return this.#stream.isOpen;
  }

  /** The deployment that the position comes from; empty until one has answered. */
  get deploymentId(): string {
    return this.#deploymentId;
  }

  /** The last failure of a Sync or of the stream; undefined if there was none. */
  get lastFailure(): NotedFailure | undefined {
    return this.#failures.last;
  }

  /** Returns the state of the cache as of now. */
  state(): Freshness {
    return cacheFreshness(this.#options.cache, instantOf(this.#options.clock));
  }

  /** Starts both loops; does nothing once they run or are closed. */
  start(): void {
    if (this.#life !== "idle") return;
    this.#life = "running";
    this.#sync.start();
    this.#stream.start();
  }

  /** Ends the stream and every timer. Callers that wait for `ready` are refused. */
  close(): void {
    this.#life = "closed";
    this.#sync.close();
    this.#stream.close();
    this.#wakeAll();
  }

  /**
   * Resolves once the cache is fresh, or as fresh as the authority lets it be. Rejects once Syncs
   * fail for a cause that does not heal by itself: those of before the call say nothing any more.
   */
  async ready(signal: AbortSignal | undefined): Promise<void> {
    // Sync has a connection of its own: without this, the first request would wait for a handshake.
    this.#options.transport.connect?.();
    this.start();
    const { lasting: before } = this.#failures;
    while (!this.#isReady()) {
      const { lasting } = this.#failures;
      if (lasting !== undefined && lasting !== before) throw cannotWait(lasting.message, lasting);
      if (this.#life === "closed") {
        throw cannotWait("the client has been closed", { reason: "closed" });
      }
      if (signal?.aborted === true) {
        const { last } = this.#failures;
        const why = last === undefined ? "" : ` (last failure: ${last.cause})`;
        throw cannotWait(`the AbortSignal was aborted${why}`, { reason: "cancelled" });
      }
      await this.#nextChange(signal);
    }
  }

  /** Notes that a call site accepts stale answers, for the authority to know with the next Sync. */
  noteStaleAllowed(): void {
    if (!this.#stale.isAllowed) this.#stale = { ...this.#stale, isAllowed: true };
  }

  /** Notes that a stale answer was accepted. */
  noteStaleAccept(): void {
    this.#addStaleAccepts(1);
  }

  #addStaleAccepts(count: number): void {
    this.#stale = { ...this.#stale, accepts: this.#stale.accepts + count };
  }

  async #nextChange(signal: AbortSignal | undefined): Promise<void> {
    await new Promise<void>((resolve) => {
      const { clock } = this.#options;
      const wake = (): void => {
        timer.cancel();
        this.#waiting.delete(wake);
        signal?.removeEventListener("abort", wake);
        resolve();
      };
      const timer = clock.setTimer(RECHECK_MS, wake, "keeps-alive");
      this.#waiting.add(wake);
      signal?.addEventListener("abort", wake);
    });
  }

  #wakeAll(): void {
    for (const wake of [...this.#waiting]) wake();
  }

  #takeStaleReport(): StaleReport {
    const report = this.#stale;
    this.#stale = { ...report, accepts: 0 };
    return report;
  }

  #noteState(): void {
    const state = this.state();
    if (state !== this.#lastState) {
      this.#options.logger?.info("revocation cache changed state", {
        from: this.#lastState,
        state,
      });
      this.#lastState = state;
    }
    if (this.#isReady() || this.#failures.lasting !== undefined) this.#wakeAll();
  }

  /** True if the cache is fresh, or the authority stopped caching: a service must start even then. */
  #isReady(): boolean {
    return this.#isCachingStopped || this.state() === "fresh";
  }

  #context(): FreshnessContext {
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
      learnBound: (maxStalenessMs) => {
        this.#isCachingStopped = maxStalenessMs <= 0;
        if (this.#isCachingStopped) return;
        const { minStalenessMs } = this.#options;
        const knownMs = Math.min(maxStalenessMs, this.#options.maxStalenessMs);
        this.#boundMs = Math.max(knownMs, minStalenessMs);
      },
      meetSource: (source) =>
        this.#meetDeployment(source.deploymentId) && this.#meetCoverage(source),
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

  #meetDeployment(deploymentId: string): boolean {
    if (this.#deploymentId === "" || this.#deploymentId === deploymentId) {
      this.#deploymentId = deploymentId;
      return true;
    }
    this.#startOver("another deployment answered");
    return false;
  }

  #meetCoverage({ coverage }: Source): boolean {
    if (this.coverage.meet(coverage)) return true;
    this.#startOver("the tenants that are covered have changed");
    return false;
  }

  /** Forgets everything: the position says nothing of another deployment, or of other tenants. */
  #startOver(cause: string): void {
    this.#options.logger?.warn(
      "cannot resume the revocation log; the client is clearing its cache and will resynchronize",
      { cause },
    );
    this.#deploymentId = "";
    this.coverage.forget();
    this.#options.cache.forgetEverything();
    this.#sync.restart();
    this.#stream.restart();
    const partitions = Array.from({ length: PARTITION_COUNT }, (_, partition) => partition);
    this.#report({
      events: [],
      resets: partitions.map((partition) => ({ partition, cause: "gap" })),
    });
    this.#noteState();
  }

  #report(changes: Changes): void {
    const { resets } = this.counters;
    for (const { cause } of changes.resets) resets[cause] = (resets[cause] ?? 0) + 1;
    if (changes.events.length > 0 || changes.resets.length > 0) this.#options.onChanges(changes);
  }
}

function cannotWait(
  why: string,
  { reason, connectionFailure }: Pick<FailureDetails, "reason" | "connectionFailure">,
): SessionAuthorityError {
  return new SessionAuthorityError({
    reason,
    connectionFailure,
    applied: "no",
    message: `The client did not become ready: ${why}`,
  });
}
