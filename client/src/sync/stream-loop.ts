import type { Timer } from "../base/clock.ts";
import { retryAfterMsOf, type SessionAuthorityError } from "../base/errors.ts";
import type { WatchMessage } from "../base/event.ts";
import { instantOf } from "../base/instant.ts";
import { proxyFaultOf } from "../transport/proxy-failure.ts";
import type { WatchStream } from "../transport/transport.ts";
import { Backoff, startOverPauseMs, STABLE_STREAM_MS } from "./backoff.ts";
import { isPositionRefused, type SyncContext } from "./sync-context.ts";

/**
 * After a full proxy has refused the stream, the next one waits between this and twice this, in ms.
 * It would otherwise take the place that another client has freed for a logout (P-128).
 */
const FULL_PROXY_WAIT_MS = 15_000;

/** The state of one attempt to open a stream. In the state `ended`, its callbacks are ignored. */
type AttemptState =
  | { readonly state: "opening" }
  | { readonly state: "open"; readonly openedAtMs: number }
  | { readonly state: "ended" };

interface StreamAttempt {
  readonly hasLogPosition: boolean;
  /** The stream, once `transport.watch` has returned it. */
  stream: WatchStream | undefined;
  phase: AttemptState;
  /** The time from which the stream has owed a message, if it does. */
  silentSinceMs?: number | undefined;
}

/**
 * Keeps a watch stream open, and reopens it from the current log position whenever it ends.
 *
 * The stream only lowers latency and never renews a lease. When an authority instance sends
 * `goaway`, the next stream is opened before the old one is closed. Both may deliver the same
 * events, which is harmless because applying an event is idempotent.
 */
export class StreamLoop {
  readonly #context: SyncContext;
  readonly #backoff: Backoff;
  /** The latest attempt. */
  #currentAttempt: StreamAttempt | undefined;
  /** The previous stream, which stays open until a newer one has opened. */
  #previousAttempt: StreamAttempt | undefined;
  #reopenTimer: Timer | undefined;
  #isClosed = false;

  constructor(context: SyncContext) {
    this.#context = context;
    this.#backoff = new Backoff(context.randomness);
  }

  get isOpen(): boolean {
    return (
      this.#currentAttempt?.phase.state === "open" || this.#previousAttempt?.phase.state === "open"
    );
  }

  start(): void {
    this.#openStream();
  }

  /** Closes all streams and, after a delay, opens a new one without a log position. */
  restart(): void {
    this.#endAllAttempts();
    this.#scheduleReopen(startOverPauseMs(this.#context.randomness));
  }

  /**
   * Records that a Sync has overtaken the stream. A stream that was also overtaken at least L ago,
   * and has been silent since, is replaced, because its connection may be dead (P-129).
   */
  expectMessage(): void {
    const attempt = this.#currentAttempt;
    if (attempt === undefined) return;
    const nowMs = this.#context.clock.monotonicMs();
    attempt.silentSinceMs ??= nowMs;
    if (nowMs - attempt.silentSinceMs < this.#context.boundMs()) return;
    attempt.stream?.redial?.();
    this.#scheduleReopen(0);
  }

  close(): void {
    this.#isClosed = true;
    this.#reopenTimer?.cancel();
    this.#endAllAttempts();
  }

  #openStream(): void {
    if (this.#isClosed) return;
    // Keep the previous stream if the latest attempt failed, because it may still deliver events.
    if (this.#currentAttempt !== undefined) {
      this.#endAttempt(this.#previousAttempt);
      this.#previousAttempt = this.#currentAttempt;
    }
    const call = { ...this.#context.watchCall(), sparseProgress: true };
    const attempt: StreamAttempt = {
      hasLogPosition: call.position.length > 0,
      stream: undefined,
      phase: { state: "opening" },
    };
    this.#currentAttempt = attempt;
    attempt.stream = this.#context.transport.watch(call, {
      onMessage: (message) => {
        if (attempt.phase.state !== "ended") this.#onMessage(attempt, message);
      },
      onEnd: (error) => {
        this.#onEnd(attempt, error);
      },
    });
    // The attempt may have ended or been abandoned before `watch` returned.
    if (this.#currentAttempt !== attempt) attempt.stream.cancel();
  }

  #onMessage(attempt: StreamAttempt, message: WatchMessage): void {
    const { cache, clock, randomness } = this.#context;
    attempt.silentSinceMs = undefined;
    if (message.kind === "opened") {
      if (!this.#context.checkSource(message)) return;
      attempt.phase = { state: "open", openedAtMs: clock.monotonicMs() };
      this.#context.counters.streamsOpened += 1;
      this.#context.failures.recordSuccess("stream");
      this.#context.updateBound(message.maxStalenessMs);
      if (attempt === this.#currentAttempt) {
        this.#endAttempt(this.#previousAttempt);
        this.#previousAttempt = undefined;
      }
    }
    if (message.kind === "goaway" && attempt === this.#currentAttempt) {
      this.#scheduleReopen(randomness.fraction() * message.reconnectWithinMs);
    }
    this.#context.report(cache.applyMessage(message, instantOf(clock)));
  }

  #onEnd(attempt: StreamAttempt, error: SessionAuthorityError): void {
    const { clock, counters, failures, randomness } = this.#context;
    const { phase } = attempt;
    if (phase.state === "ended") return;
    attempt.phase = { state: "ended" };
    if (attempt === this.#previousAttempt) this.#previousAttempt = undefined;
    if (attempt !== this.#currentAttempt) return;
    this.#currentAttempt = undefined;
    counters.streamsEnded += 1;
    if (attempt.hasLogPosition && isPositionRefused(error)) {
      this.#context.startOver(error.reason);
      return;
    }
    failures.recordFailure("stream", error);
    if (phase.state === "open" && clock.monotonicMs() - phase.openedAtMs >= STABLE_STREAM_MS) {
      this.#backoff.reset();
    }
    const fullProxyMs =
      proxyFaultOf(error) === "full" ? FULL_PROXY_WAIT_MS * (1 + randomness.fraction()) : 0;
    // Add backoff to the requested delay, because all rejected clients received the same delay.
    this.#scheduleReopen(fullProxyMs + retryAfterMsOf(error) + this.#backoff.nextMs());
  }

  #scheduleReopen(delayMs: number): void {
    if (this.#isClosed) return;
    this.#reopenTimer?.cancel();
    this.#reopenTimer = this.#context.clock.setTimer(delayMs, () => {
      this.#openStream();
    });
  }

  #endAllAttempts(): void {
    this.#endAttempt(this.#currentAttempt);
    this.#endAttempt(this.#previousAttempt);
    this.#currentAttempt = undefined;
    this.#previousAttempt = undefined;
  }

  #endAttempt(attempt: StreamAttempt | undefined): void {
    if (attempt === undefined || attempt.phase.state === "ended") return;
    attempt.phase = { state: "ended" };
    attempt.stream?.cancel();
  }
}
