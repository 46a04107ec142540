import type { Clock, Timer } from "../base/clock.js";
import { toSessionAuthorityError, type SessionAuthorityError } from "../base/errors.js";
import { retryAfterMsOf } from "../base/retry-after.js";
import type { BindingField } from "../base/session.js";
import type {
  FoundRefusal,
  ReportCall,
  RoutineRefusal,
  Transport,
} from "../transport/transport.js";
import type { ValidationCounters } from "./validation-counters.js";

/** The sessions of one report, as many as the authority takes. Those beyond are a number. */
const SESSIONS_MAX = 64;
/** The refusals of one session, or of those beyond, in one report. More say nothing more. */
const REFUSALS_MAX = 1_000_000;
/**
 * The pause after an authority that takes no reports, in ms. It may be a replica of before, in a
 * deployment that is being upgraded, so it is asked again.
 */
const NOT_TAKEN_PAUSE_MS = 10 * 60_000;

/** The parts and bounds of the reporter. */
export interface RefusalReporterOptions {
  readonly transport: Transport;
  readonly clock: Clock;
  readonly counters: ValidationCounters;
  readonly tenantId: string;
  readonly flushMs: number;
  readonly deadlineMs: number;
}

/** The refusals of one session that have not been reported yet. */
interface Waiting {
  readonly fields: Set<BindingField>;
  count: number;
}

/**
 * Reports the refusals that this client finds by itself, so that the authority can audit and
 * count them: it is never asked with a binding, and would not know of a stolen token.
 *
 * A binding that does not match is reported by its session, as it is the one refusal that the
 * authority audits when it finds it itself. An assurance level that is too low and an
 * authentication that is too old are how a service asks for a step-up, and a token for
 * another audience, or one that has ended, is an old tab: of those only the number is told.
 * None of them is a use.
 */
export class RefusalReporter {
  readonly #options: RefusalReporterOptions;
  #waiting = new Map<string, Waiting>();
  #omitted = 0;
  #counts = new Map<RoutineRefusal, number>();
  #sending: Promise<void> | undefined;
  #timer: Timer | undefined;
  /** The time on the monotonic clock before which nothing is sent. */
  #notBeforeMs = Number.NEGATIVE_INFINITY;
  #isClosed = false;

  constructor(options: RefusalReporterOptions) {
    this.#options = options;
  }

  /** Records a mismatch. The session id is kept, so it must not share memory with a token. */
  noteMismatch(sessionId: string, fields: readonly BindingField[]): void {
    this.#add({ sessionId, outcome: "binding-mismatch", count: 1, bindingFields: fields });
  }

  /** Records a refusal that only its number is told of. */
  noteRoutine(outcome: RoutineRefusal): void {
    this.#count(outcome, 1);
    this.#schedule();
  }

  /**
   * Waits for the report on its way, sends what waits, and nothing more after it: two deadlines at
   * most. What the authority did not take then is counted as dropped.
   */
  async close(): Promise<void> {
    this.#isClosed = true;
    this.#timer?.cancel();
    await this.#sending;
    if (this.#options.clock.monotonicMs() >= this.#notBeforeMs) await this.#flush();
    this.#options.counters.refusalsDropped += totalOf(this.#take());
  }

  #add({ sessionId, count, bindingFields }: FoundRefusal): void {
    const waiting = this.#waiting.get(sessionId) ?? { count: 0, fields: new Set() };
    if (waiting.count > 0 || this.#waiting.size < SESSIONS_MAX) {
      waiting.count = atMost(waiting.count + count);
      for (const field of bindingFields) waiting.fields.add(field);
      this.#waiting.set(sessionId, waiting);
    } else {
      this.#omitted = atMost(this.#omitted + count);
    }
    this.#schedule();
  }

  #count(outcome: RoutineRefusal, count: number): void {
    this.#counts.set(outcome, atMost((this.#counts.get(outcome) ?? 0) + count));
  }

  #schedule(): void {
    if (this.#isClosed || this.#timer !== undefined) return;
    const { clock, flushMs } = this.#options;
    const delayMs = Math.max(flushMs, this.#notBeforeMs - clock.monotonicMs());
    this.#timer = clock.setTimer(delayMs, () => {
      this.#timer = undefined;
      this.#flush().catch(() => {
        // Refusals that could not be reported wait for the next report; nothing else can fail.
      });
    });
  }

  async #flush(): Promise<void> {
    const report = this.#take();
    if (totalOf(report) === 0) return;
    this.#sending = this.#send(report);
    await this.#sending;
  }

  /** Takes out all that waits. */
  #take(): ReportCall {
    const refusals = [...this.#waiting].map(([sessionId, { count, fields }]): FoundRefusal => ({
      sessionId,
      outcome: "binding-mismatch",
      count,
      bindingFields: [...fields],
    }));
    const { tenantId } = this.#options;
    const report = { tenantId, refusals, omitted: this.#omitted, counts: this.#counts };
    this.#waiting = new Map();
    this.#omitted = 0;
    this.#counts = new Map();
    return report;
  }

  async #send(report: ReportCall): Promise<void> {
    const { transport, counters, deadlineMs } = this.#options;
    try {
      await transport.reportRefusals(report, { deadlineMs });
      counters.refusalsReported += totalOf(report);
    } catch (thrown) {
      if (this.#isGivenUp(toSessionAuthorityError(thrown))) {
        counters.refusalsDropped += totalOf(report);
        return;
      }
      this.#omitted = atMost(this.#omitted + report.omitted);
      for (const [outcome, count] of report.counts) this.#count(outcome, count);
      for (const refusal of report.refusals) this.#add(refusal);
      this.#schedule();
    }
  }

  /** Notes the pause after a failed report. Returns true if the authority takes none at all. */
  #isGivenUp(error: SessionAuthorityError): boolean {
    const isRefused =
      error.reason === "not-implemented" ||
      error.reason === "caller-not-allowed" ||
      error.reason === "invalid-field";
    const pauseMs = isRefused ? NOT_TAKEN_PAUSE_MS : retryAfterMsOf(error);
    this.#notBeforeMs = this.#options.clock.monotonicMs() + pauseMs;
    return isRefused;
  }
}

function totalOf({ refusals, omitted, counts }: ReportCall): number {
  const numbers = [omitted, ...counts.values(), ...refusals.map(({ count }) => count)];
  return numbers.reduce((sum, count) => sum + count, 0);
}

function atMost(count: number): number {
  return Math.min(count, REFUSALS_MAX);
}
