import type { Clock, Timer } from "../base/clock.ts";
import {
  retryAfterMsOf,
  type SessionAuthorityError,
  toSessionAuthorityError,
} from "../base/errors.ts";
import type { BindingField } from "../base/session.ts";
import { inBackground } from "../tracing/background.ts";
import type {
  FoundRefusal,
  ReportCall,
  RoutineRefusal,
  Transport,
} from "../transport/transport.ts";
import type { ValidationCounters } from "./validation-counters.ts";

/**
 * The authority's limit on sessions per report. Mismatches of further sessions are only counted.
 */
const SESSIONS_MAX = 64;
/** The cap on each count in a report. */
const REFUSALS_MAX = 1_000_000;
/**
 * How long to pause after the authority rejects a report, in ms. The reporter then tries again,
 * because a proxy's rules or this caller's roles may have changed.
 */
const REJECTED_PAUSE_MS = 10 * 60_000;

export interface RefusalReporterOptions {
  readonly transport: Transport;
  readonly clock: Clock;
  readonly counters: ValidationCounters;
  readonly tenantId: string;
  readonly flushIntervalMs: number;
  readonly deadlineMs: number;
}

interface PendingMismatches {
  readonly fields: Set<BindingField>;
  count: number;
}

/**
 * Reports the validations that this client rejects locally, so that the authority can audit and
 * count them. The SDK never sends the binding with a validation, so the authority would otherwise
 * not notice a stolen token.
 *
 * Binding mismatches are reported per session, because they are the only rejections that the
 * authority audits. The others are routine and are only counted: a low assurance level or an old
 * authentication leads to a step-up, and a token of an ended session or another audience usually
 * comes from an old browser tab. No rejection counts as session activity.
 */
export class RefusalReporter {
  readonly #options: RefusalReporterOptions;
  #mismatches = new Map<string, PendingMismatches>();
  #omitted = 0;
  #routineCounts = new Map<RoutineRefusal, number>();
  #reportInFlight: Promise<void> | undefined;
  #timer: Timer | undefined;
  /** The time on the monotonic clock before which nothing is sent. */
  #notBeforeMs = Number.NEGATIVE_INFINITY;
  #isClosed = false;

  constructor(options: RefusalReporterOptions) {
    this.#options = options;
  }

  /** Records a binding mismatch. The session id is stored, so it must not be a slice of a token. */
  recordMismatch(sessionId: string, fields: readonly BindingField[]): void {
    this.#addMismatch({ sessionId, outcome: "binding-mismatch", count: 1, bindingFields: fields });
  }

  /** Records a routine rejection, which is reported only as a count. */
  recordRoutine(outcome: RoutineRefusal): void {
    this.#addRoutine(outcome, 1);
    this.#schedule();
  }

  /**
   * Waits for the report in flight, sends the pending rejections and stops. This takes at most two
   * deadlines. Anything still unreported is counted as dropped.
   */
  async close(): Promise<void> {
    this.#isClosed = true;
    this.#timer?.cancel();
    await this.#reportInFlight;
    if (this.#options.clock.monotonicMs() >= this.#notBeforeMs) await this.#flush();
    this.#options.counters.refusalsDropped += totalOf(this.#takePending());
  }

  #addMismatch({ sessionId, count, bindingFields }: FoundRefusal): void {
    const pending = this.#mismatches.get(sessionId) ?? { count: 0, fields: new Set() };
    if (pending.count > 0 || this.#mismatches.size < SESSIONS_MAX) {
      pending.count = clampCount(pending.count + count);
      for (const field of bindingFields) pending.fields.add(field);
      this.#mismatches.set(sessionId, pending);
    } else {
      this.#omitted = clampCount(this.#omitted + count);
    }
    this.#schedule();
  }

  #addRoutine(outcome: RoutineRefusal, count: number): void {
    this.#routineCounts.set(outcome, clampCount((this.#routineCounts.get(outcome) ?? 0) + count));
  }

  #schedule(): void {
    if (this.#isClosed || this.#timer !== undefined) return;
    const { clock, flushIntervalMs } = this.#options;
    const delayMs = Math.max(flushIntervalMs, this.#notBeforeMs - clock.monotonicMs());
    this.#timer = clock.setTimer(delayMs, () => {
      this.#timer = undefined;
      this.#flush().catch(() => {
        // Only sending can fail, and `#send` has already requeued those rejections.
      });
    });
  }

  async #flush(): Promise<void> {
    const report = this.#takePending();
    if (totalOf(report) === 0) return;
    this.#reportInFlight = inBackground(() => this.#send(report));
    await this.#reportInFlight;
  }

  #takePending(): ReportCall {
    const refusals = [...this.#mismatches].map(([sessionId, { count, fields }]): FoundRefusal => ({
      sessionId,
      outcome: "binding-mismatch",
      count,
      bindingFields: [...fields],
    }));
    const { tenantId } = this.#options;
    const report = { tenantId, refusals, omitted: this.#omitted, counts: this.#routineCounts };
    this.#mismatches = new Map();
    this.#omitted = 0;
    this.#routineCounts = new Map();
    return report;
  }

  async #send(report: ReportCall): Promise<void> {
    const { transport, counters, deadlineMs } = this.#options;
    try {
      await transport.reportRefusals(report, { deadlineMs });
      counters.refusalsReported += totalOf(report);
    } catch (thrown) {
      if (this.#pauseAfter(toSessionAuthorityError(thrown))) {
        counters.refusalsDropped += totalOf(report);
        return;
      }
      this.#omitted = clampCount(this.#omitted + report.omitted);
      for (const [outcome, count] of report.counts) this.#addRoutine(outcome, count);
      for (const refusal of report.refusals) this.#addMismatch(refusal);
      this.#schedule();
    }
  }

  /**
   * Starts the pause after a failed report. Returns true if the authority does not accept reports
   * at all.
   */
  #pauseAfter(error: SessionAuthorityError): boolean {
    const isRefused =
      error.reason === "not-implemented" ||
      error.reason === "caller-not-allowed" ||
      error.reason === "invalid-field";
    const pauseMs = isRefused ? REJECTED_PAUSE_MS : retryAfterMsOf(error);
    this.#notBeforeMs = this.#options.clock.monotonicMs() + pauseMs;
    return isRefused;
  }
}

function totalOf({ refusals, omitted, counts }: ReportCall): number {
  const numbers = [omitted, ...counts.values(), ...refusals.map(({ count }) => count)];
  return numbers.reduce((sum, count) => sum + count, 0);
}

function clampCount(count: number): number {
  return Math.min(count, REFUSALS_MAX);
}
