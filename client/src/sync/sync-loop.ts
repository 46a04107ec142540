import type { Timer } from "../base/clock.js";
import { retryAfterMsOf, SessionAuthorityError, toSessionAuthorityError } from "../base/errors.js";
import type { SyncReply } from "../base/event.js";
import { instantOf } from "../base/instant.js";
import type { Revision } from "../base/revision.js";
import type { PendingSync } from "../cache/log-follower.js";
import { Backoff, startOverPauseMs } from "./backoff.js";
import { isPositionRefused, type SyncContext } from "./sync-context.js";

const JITTER = 0.1;
const DEADLINE_MIN_MS = 200;

/** The use of stale results, as reported with each Sync. */
export interface StaleAcceptReport {
  /** True if any caller has passed `maxStaleOnErrorMs`. */
  readonly isAllowed: boolean;
  /** The number of stale results since the last report. */
  readonly staleAcceptCount: number;
}

/** The callbacks that the Sync loop needs in addition to the shared context. */
interface SyncLoopHooks {
  /** Returns the stale report and resets its count. */
  takeStaleReport(): StaleAcceptReport;
  /** Restores a report whose Sync failed, so that the next Sync includes it. */
  returnStaleReport(report: StaleAcceptReport): void;
  /** Called when a Sync was applied or failed. */
  onSettled(): void;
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
 * of the bound, and the next one goes to another authority instance.
 */
export class SyncLoop {
  readonly #context: SyncContext;
  readonly #hooks: SyncLoopHooks;
  readonly #backoff: Backoff;
  #state: SyncState = { state: "idle" };

  constructor(context: SyncContext, hooks: SyncLoopHooks) {
    this.#context = context;
    this.#hooks = hooks;
    this.#backoff = new Backoff(context.randomness);
  }

  start(): void {
    this.#schedule(0);
  }

  /** Ignores any Sync in flight, and sends the next one after a delay. */
  restart(): void {
    this.#schedule(startOverPauseMs(this.#context.randomness));
  }

  close(): void {
    this.#cancelTimer();
    this.#state = { state: "closed" };
  }

  #schedule(delayMs: number): void {
    if (this.#state.state === "closed") return;
    this.#cancelTimer();
    const timer = this.#context.clock.setTimer(Math.max(0, delayMs), () => {
      this.#sync().catch((thrown: unknown) => {
        this.#recover(thrown);
      });
    });
    this.#state = { state: "waiting", timer };
  }

  #cancelTimer(): void {
    if (this.#state.state === "waiting") this.#state.timer.cancel();
  }

  async #sync(): Promise<void> {
    const inFlight = { state: "in-flight" } as const;
    this.#state = inFlight;
    const request = this.#context.cache.beginSync(instantOf(this.#context.clock));
    const stale = this.#hooks.takeStaleReport();
    this.#context.counters.syncs += 1;
    const response = await this.#send(request, stale);
    if (response instanceof SessionAuthorityError) this.#hooks.returnStaleReport(stale);
    if (this.#state !== inFlight) return;
    if (response instanceof SessionAuthorityError) this.#fail(request, response);
    else this.#apply(request, response);
    this.#hooks.onSettled();
  }

  async #send(
    request: PendingSync,
    stale: StaleAcceptReport,
  ): Promise<SyncReply | SessionAuthorityError> {
    const call = {
      ...this.#context.watchCall(),
      position: request.position,
      staleAllowed: stale.isAllowed,
      staleAccepts: stale.staleAcceptCount,
    };
    try {
      return await this.#context.transport.sync(call, { deadlineMs: this.#deadlineMs() });
    } catch (thrown) {
      return toSessionAuthorityError(thrown);
    }
  }

  #apply(request: PendingSync, reply: SyncReply): void {
    const { cache, clock } = this.#context;
    if (!this.#context.checkSource(reply)) return;
    this.#context.failures.recordSuccess("sync");
    const before = cache.position();
    const { changes, hasMore } = cache.applySync(request, reply, instantOf(clock));
    this.#context.updateBound(reply.maxStalenessMs);
    this.#backoff.reset();
    this.#context.report(changes);
    // Fetch the remaining events immediately, but only if this Sync made progress.
    const isCatchingUp = hasMore && !isSamePosition(before, cache.position());
    const elapsedMs = clock.monotonicMs() - request.sentAt.monotonicMs;
    this.#schedule(isCatchingUp ? 0 : this.#intervalMs() - elapsedMs);
  }

  #fail(request: PendingSync, error: SessionAuthorityError): void {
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
    const pauseMs = Math.min(this.#backoff.nextMs(), this.#intervalMs());
    this.#schedule(Math.max(pauseMs, retryAfterMsOf(error)));
  }

  /**
   * Reschedules after an unexpected error. The loop must never stop, because the lease depends on
   * it.
   */
  #recover(thrown: unknown): void {
    const { reason } = toSessionAuthorityError(thrown);
    this.#context.logger?.warn(
      "unexpected error while processing a Sync response; the client will send another Sync",
      { reason },
    );
    this.#schedule(this.#backoff.nextMs());
  }

  #intervalMs(): number {
    const jitter = 1 + JITTER * (2 * this.#context.randomness.fraction() - 1);
    return (this.#context.boundMs() / 3) * jitter;
  }

  #deadlineMs(): number {
    const boundMs = this.#context.boundMs();
    return Math.min(Math.max(DEADLINE_MIN_MS, boundMs / 4), boundMs / 2);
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
