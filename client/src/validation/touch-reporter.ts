import type { Clock, Timer } from "../base/clock.ts";
import { retryAfterMsOf, toSessionAuthorityError } from "../base/errors.ts";
import {
  ageMs,
  copyInstant,
  instantOf,
  overwriteInstant,
  type Instant,
  type MutableInstant,
} from "../base/instant.ts";
import type { Randomness } from "../base/random.ts";
import type { Session } from "../base/session.ts";
import { toHexDigest } from "../base/token.ts";
import type { ValidationCache } from "../cache/validation-cache.ts";
import { inBackground } from "../tracing/background.ts";
import type { SessionUse, Transport } from "../transport/transport.ts";
import type { ValidationCounters } from "./validation-counters.ts";

const TOUCHES_PER_CALL_MAX = 1_000;

/**
 * The fraction by which the first report may come early. Clients that start together would
 * otherwise send all their reports at the same moments.
 */
const FIRST_FLUSH_JITTER = 0.9;

interface TouchReporterOptions {
  readonly transport: Transport;
  readonly cache: ValidationCache;
  readonly clock: Clock;
  readonly randomness: Randomness;
  readonly counters: ValidationCounters;
  readonly flushIntervalMs: number;
  readonly deadlineMs: number;
  /**
   * The number of pending touches. Beyond that the oldest is dropped, and its session may expire
   * early.
   */
  readonly pendingTouchesMax: number;
}

/** A session's latest activity that has not been reported yet. */
interface PendingTouch {
  readonly tenantId: string;
  readonly digest: string;
  readonly usedAt: MutableInstant;
}

/**
 * Reports cache hits to the authority as touches, so that they extend the idle deadline (S-17).
 *
 * Each session is reported at most once per interval. The report carries the time since the last
 * activity as a duration, so it does not depend on synchronized clocks.
 */
export class TouchReporter {
  readonly #options: TouchReporterOptions;
  #pending = new Map<string, PendingTouch>();
  #flushTimer: Timer | undefined;
  #nextFlushDelayMs: number;
  /** The end of the retry delay that the authority requested, on the monotonic clock. */
  #earliestRetryAtMs = Number.NEGATIVE_INFINITY;
  readonly #flushesInFlight = new Set<Promise<void>>();
  #isClosed = false;

  constructor(options: TouchReporterOptions) {
    this.#options = options;
    // As with the SDK's other jitter, a random value of 0.5 means none.
    const jitterFraction = Math.abs(2 * options.randomness.fraction() - 1);
    this.#nextFlushDelayMs = options.flushIntervalMs * (1 - FIRST_FLUSH_JITTER * jitterFraction);
  }

  /** Records activity. The session id is stored, so it must not be a slice of a token. */
  record({ sessionId, tenantId }: Session, digest: string, usedAt: Instant): void {
    if (this.#isClosed) return;
    const existing = this.#pending.get(sessionId);
    if (existing?.digest === digest) {
      overwriteInstant(existing.usedAt, usedAt);
      return;
    }
    this.#pending.set(sessionId, { tenantId, digest, usedAt: copyInstant(usedAt) });
    this.#dropOldest();
    this.#flushLater();
  }

  /**
   * Reports all pending touches. After the first failed call, that call's touches and all remaining
   * ones wait for the next flush. Otherwise an unreachable authority would delay `close` by one
   * deadline per thousand touches.
   */
  async flush(): Promise<void> {
    const flushPromise = inBackground(() => this.#flushAll());
    this.#flushesInFlight.add(flushPromise);
    await flushPromise;
    this.#flushesInFlight.delete(flushPromise);
  }

  async #flushAll(): Promise<void> {
    this.#flushTimer?.cancel();
    this.#flushTimer = undefined;
    const pendingTouches = [...this.#pending];
    this.#pending = new Map();
    for (
      let batchStart = 0;
      batchStart < pendingTouches.length;
      batchStart += TOUCHES_PER_CALL_MAX
    ) {
      const touches = pendingTouches.slice(batchStart, batchStart + TOUCHES_PER_CALL_MAX);
      if (!(await this.#sendBatch(touches))) {
        for (const [sessionId, touch] of pendingTouches.slice(batchStart))
          this.#requeue(sessionId, touch);
        return;
      }
    }
  }

  /** Reports the pending touches now, or after the retry delay that the authority requested. */
  flushSoon(): void {
    const { clock } = this.#options;
    const retryDelayMs = this.#earliestRetryAtMs - clock.monotonicMs();
    if (retryDelayMs > 0) {
      this.#flushTimer?.cancel();
      this.#flushTimer = clock.setTimer(retryDelayMs, () => {
        this.flushSoon();
      });
      return;
    }
    this.flush().catch(() => {
      // Only sending can fail, and those touches have already been requeued.
    });
  }

  /**
   * Waits for the reports in flight, sends the pending touches and stops. Anything still unreported
   * is counted as dropped.
   */
  async close(): Promise<void> {
    this.#isClosed = true;
    await Promise.all([...this.#flushesInFlight, this.flush()]);
  }

  /** Sends one report and applies its response to the cache (P-84). Returns true if it arrived. */
  async #sendBatch(touches: readonly (readonly [string, PendingTouch])[]): Promise<boolean> {
    const { transport, cache, clock, counters, deadlineMs } = this.#options;
    const now = instantOf(clock);
    const items = touches.map(([sessionId, touch]): SessionUse => {
      const { tenantId } = touch;
      const touchAgeMs = ageMs(touch.usedAt, now);
      // If a clock jump made the age unknown, report 0. The error is at most one interval.
      const idleForMs = Number.isFinite(touchAgeMs) ? touchAgeMs : 0;
      return { tenantId, sessionId, digest: toHexDigest(touch.digest), idleForMs };
    });
    // An entry that is cached later may have a shorter idle timeout than the response reflects.
    const entries = items.map(({ sessionId }) => cache.findById(sessionId));
    try {
      const outcomes = await transport.touch(items, { deadlineMs });
      counters.touchesReported += items.length;
      for (const [index, { sessionId }] of items.entries()) {
        const entry = entries[index];
        const dueInMs = outcomes.touchDueInMs?.[index] ?? 0;
        const outcome = outcomes[index];
        // The session may be live with another token, so a later signed session must be usable.
        if (outcome === "rotated" || outcome === "not-found")
          cache.applyOwnMutation({ kind: "uncertain", sessionId }, instantOf(clock));
        else if (outcome !== "valid") cache.drop(sessionId);
        // Unlike `ageMs`, the monotonic clock never overstates the entry's age.
        else if (entry && dueInMs > 0)
          entry.touchDueAtAgeMs = now.monotonicMs - entry.sentAt.monotonicMs + dueInMs;
      }
      return true;
    } catch (thrown) {
      this.#earliestRetryAtMs =
        clock.monotonicMs() + retryAfterMsOf(toSessionAuthorityError(thrown));
      return false;
    }
  }

  #requeue(sessionId: string, touch: PendingTouch): void {
    if (this.#pending.has(sessionId)) return;
    if (this.#isClosed) {
      this.#options.counters.touchesDropped += 1;
      return;
    }
    this.#pending.set(sessionId, touch);
    this.#dropOldest();
    this.#flushLater();
  }

  #flushLater(): void {
    if (this.#flushTimer !== undefined) return;
    this.#flushTimer = this.#options.clock.setTimer(this.#nextFlushDelayMs, () => {
      this.flushSoon();
    });
    this.#nextFlushDelayMs = this.#options.flushIntervalMs;
  }

  #dropOldest(): void {
    if (this.#pending.size <= this.#options.pendingTouchesMax) return;
    for (const sessionId of this.#pending.keys()) {
      this.#pending.delete(sessionId);
      this.#options.counters.touchesDropped += 1;
      return;
    }
  }
}
