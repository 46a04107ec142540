import type { Timer } from "../base/clock.ts";
import {
  type FailureReason,
  retryAfterMsOf,
  SessionAuthorityError,
  toSessionAuthorityError,
} from "../base/errors.ts";
import type { SyncReply } from "../base/event.ts";
import { ageMs, type Instant, instantOf } from "../base/instant.ts";
import type { Revision } from "../base/revision.ts";
import type { PendingSync } from "../cache/log-follower.ts";
import { inBackground } from "../tracing/background.ts";
import { Backoff, startOverPauseMs } from "./backoff.ts";
import { isPositionRefused, type SyncContext } from "./sync-context.ts";

const INTERVAL_JITTER_FRACTION = 0.1;
const DEADLINE_MIN_MS = 200;
/** The shortest time from one Sync to a hurried one, in ms. */
const HURRY_SPACING_MS = 100;
/**
 * The pause in a look-back, as a multiple of the last Sync's duration beyond `UNLOADED_SYNC_MS`.
 * Many clients that start together thus slow down as an instance's queue grows.
 */
const LOOK_BACK_PAUSE_FACTOR = 3;
const UNLOADED_SYNC_MS = 50;
/** How long after its first response `ready` waits for the look-back's further Syncs, in ms. */
const LOOK_BACK_WAIT_MS = 500;

/** The use of stale results, as reported with each Sync. */
export interface StaleAcceptReport {
  /** True if any caller has passed `maxStaleOnErrorMs`. */
  readonly allowsStaleResults: boolean;
  /** The number of stale results since the last report. */
  readonly staleAcceptCount: number;
}

/** The callbacks that the Sync loop needs in addition to the shared context. */
interface SyncLoopHooks {
  /** Returns the stale report and resets its count. */
  takeStaleReport(): StaleAcceptReport;
  /** Restores a report whose Sync failed, so that the next Sync includes it. */
  restoreStaleReport(report: StaleAcceptReport): void;
  /** Called when a Sync has delivered events before the watch stream did. */
  onEventsMissed(): void;
  /** Called when a Sync was applied or failed. */
  onSyncFinished(sentAt: Instant, failure: FailureReason | undefined): void;
}

/** A Sync's response is ignored if a restart or close has replaced the state object meanwhile. */
type SyncState =
  | { readonly state: "idle" }
  | { readonly state: "waiting"; readonly timer: Timer }
  | { readonly state: "in-flight" }
  | { readonly state: "closed" };

/**
 * Renews the lease by sending a Sync every third of the staleness bound, one at a time, whether or
 * not a stream is open. That interval leaves time for one failure: a Sync's deadline is a quarter
 * of the bound, and retries go to the authority instances in turn.
 */
export class SyncLoop {
  readonly #context: SyncContext;
  readonly #hooks: SyncLoopHooks;
  readonly #backoff: Backoff;
  #state: SyncState = { state: "idle" };
  /** False if the next Sync is the first, a retry or part of catching up (P-40). */
  #isRoutine = false;
  /** True if the last Sync failed. Its retry asks for no past events, which may be the cause. */
  #isRetry = false;
  #lookBackSinceMs: number | undefined;
  #delaysReady = false;
  /** When `hurry` may send the next Sync. */
  #hurryAllowedAt: { readonly since: Instant; readonly afterMs: number } | undefined;

  constructor(context: SyncContext, hooks: SyncLoopHooks) {
    this.#context = context;
    this.#hooks = hooks;
    this.#backoff = new Backoff(context.randomness);
  }

  /** True while `ready` should wait for the look-back, so that the first requests need no call. */
  get delaysReady(): boolean {
    return this.#delaysReady;
  }

  start(): void {
    this.#scheduleSync(0);
  }

  /**
   * Sends the next Sync now, unless the last one was too recent or the authority has asked for a
   * delay. Returns true if a Sync is in flight.
   */
  hurry(): boolean {
    const pause = this.#hurryAllowedAt;
    const isPaused = pause && ageMs(pause.since, instantOf(this.#context.clock)) < pause.afterMs;
    if (this.#state.state === "waiting" && isPaused !== true) {
      this.#cancelTimer();
      this.#isRoutine = false;
      inBackground(this.#run);
    }
    return this.#state.state === "in-flight";
  }

  /** Ignores any Sync in flight, and sends the next one after a delay. */
  restart(): void {
    this.#scheduleSync(startOverPauseMs(this.#context.randomness));
  }

  close(): void {
    this.#cancelTimer();
    this.#state = { state: "closed" };
  }

  #scheduleSync(delayMs: number, isRoutine = false): void {
    if (this.#state.state === "closed") return;
    this.#isRoutine = isRoutine;
    this.#cancelTimer();
    const timer = this.#context.clock.setTimer(Math.max(0, delayMs), this.#run);
    this.#state = { state: "waiting", timer };
  }

  readonly #run = (): void => {
    this.#sync().catch((thrown: unknown) => {
      this.#rescheduleAfterError(thrown);
    });
  };

  #cancelTimer(): void {
    if (this.#state.state === "waiting") this.#state.timer.cancel();
  }

  async #sync(): Promise<void> {
    const inFlightState = { state: "in-flight" } as const;
    this.#state = inFlightState;
    const request = this.#context.cache.beginSync(instantOf(this.#context.clock));
    const staleReport = this.#hooks.takeStaleReport();
    this.#context.counters.syncs += 1;
    const response = await this.#send(request, staleReport);
    const hasFailed = response instanceof SessionAuthorityError;
    if (hasFailed) this.#hooks.restoreStaleReport(staleReport);
    if (this.#state !== inFlightState) return;
    this.#isRetry = hasFailed;
    this.#delaysReady = false;
    const afterMs = Math.max(HURRY_SPACING_MS, hasFailed ? retryAfterMsOf(response) : 0);
    this.#hurryAllowedAt = { since: instantOf(this.#context.clock), afterMs };
    if (hasFailed) this.#onSyncFailure(request, response);
    else this.#applyReply(request, response);
    this.#hooks.onSyncFinished(request.sentAt, hasFailed ? response.reason : undefined);
  }

  async #send(
    request: PendingSync,
    staleReport: StaleAcceptReport,
  ): Promise<SyncReply | SessionAuthorityError> {
    const call = {
      ...this.#context.watchCall(),
      position: request.position,
      staleAllowed: staleReport.allowsStaleResults,
      staleAccepts: staleReport.staleAcceptCount,
      mayWait: this.#isRoutine,
      signedSessionKeysId: this.#context.cache.listedKeys.signedSessionKeys.id,
      lookBack: this.#isRetry ? undefined : request.lookBack,
    };
    try {
      return await this.#context.transport.sync(call, { deadlineMs: this.#deadlineMs() });
    } catch (thrown) {
      return toSessionAuthorityError(thrown);
    }
  }

  #applyReply(request: PendingSync, reply: SyncReply): void {
    const { cache, clock } = this.#context;
    if (!this.#context.checkSource(reply)) return;
    this.#context.failures.recordSuccess("sync");
    const previousPosition = cache.position();
    const now = instantOf(clock);
    const { changes, hasMoreEvents, hasMorePast } = cache.applySync(request, reply, now);
    this.#context.updateBound(reply.maxStalenessMs);
    this.#backoff.reset();
    this.#context.report(changes);
    if (changes.events.length > 0) this.#hooks.onEventsMissed();
    // Fetch the remaining events immediately, but only if this Sync made progress.
    if (hasMoreEvents && !isSamePosition(previousPosition, cache.position())) {
      this.#scheduleSync(0);
      return;
    }
    const elapsedMs = clock.monotonicMs() - request.sentAt.monotonicMs;
    if (hasMorePast) {
      this.#continueLookBack(elapsedMs);
      return;
    }
    const { nextSyncMs = 0 } = reply;
    const boundMs = this.#context.boundMs();
    // Advice that suits another bound could waste calls, or leave no time for a retry.
    const isSuitable = nextSyncMs >= boundMs / 5 && nextSyncMs <= boundMs * 0.37;
    this.#scheduleSync((isSuitable ? nextSyncMs : this.#intervalMs()) - elapsedMs, true);
  }

  #continueLookBack(elapsedMs: number): void {
    const loadedMs = Math.max(0, elapsedMs - UNLOADED_SYNC_MS);
    const pauseMs = Math.min(LOOK_BACK_PAUSE_FACTOR * loadedMs, this.#intervalMs() - elapsedMs);
    const nowMs = this.#context.clock.monotonicMs();
    this.#lookBackSinceMs ??= nowMs;
    this.#delaysReady = nowMs + pauseMs < this.#lookBackSinceMs + LOOK_BACK_WAIT_MS;
    this.#scheduleSync(pauseMs);
  }

  #onSyncFailure(request: PendingSync, error: SessionAuthorityError): void {
    this.#context.counters.syncFailures += 1;
    if (request.position.length > 0 && isPositionRefused(error)) {
      this.#context.startOver(error.reason);
      return;
    }
    this.#context.failures.recordFailure("sync", error);
    // A Sync that timed out has paced the loop already. Backing off on top of that would only delay
    // the lease when a frozen authority resumes.
    const elapsedMs = this.#context.clock.monotonicMs() - request.sentAt.monotonicMs;
    if (elapsedMs >= 0.9 * this.#deadlineMs()) this.#backoff.reset();
    // Cap the backoff at the normal Sync interval, since retrying at that rate adds no load.
    const backoffMs = Math.min(this.#backoff.nextMs(), this.#intervalMs());
    this.#scheduleSync(Math.max(backoffMs, retryAfterMsOf(error)));
  }

  /**
   * Reschedules after an unexpected error. The loop must never stop, because the lease depends on
   * it.
   */
  #rescheduleAfterError(thrown: unknown): void {
    const { reason } = toSessionAuthorityError(thrown);
    this.#context.logger?.warn(
      "unexpected error while processing a Sync response; the client will send another Sync",
      { reason },
    );
    this.#scheduleSync(this.#backoff.nextMs());
  }

  #intervalMs(): number {
    const jitterFactor =
      1 + INTERVAL_JITTER_FRACTION * (2 * this.#context.randomness.fraction() - 1);
    return (this.#context.boundMs() / 3) * jitterFactor;
  }

  #deadlineMs(): number {
    const stalenessBoundMs = this.#context.boundMs();
    return Math.min(Math.max(DEADLINE_MIN_MS, stalenessBoundMs / 4), stalenessBoundMs / 2);
  }
}

function isSamePosition(before: readonly Revision[], after: readonly Revision[]): boolean {
  return (
    before.length === after.length &&
    before.every(({ generation, sequence }, index) => {
      return after[index]?.generation === generation && after[index].sequence === sequence;
    })
  );
}
