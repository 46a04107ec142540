import type { Timer } from "../base/clock.ts";
import { retryAfterMsOf, toSessionAuthorityError } from "../base/errors.ts";
import { Backoff } from "../sync/backoff.ts";
import { causeOf, PERSISTENT_CAUSES, PERSISTENT_FAILURES_MIN } from "../sync/failure-tracker.ts";
import { inBackground } from "../tracing/background.ts";
import type { ExpiryPage } from "../transport/transport.ts";
import type { LogCursor } from "./log-cursor.ts";
import { LogReader, type ReaderContext, type ReaderSink } from "./log-reader.ts";
import type { ExpiredEvent, WatchEvent } from "./watch-event.ts";

/** The pause after a poll that has caught up. The authority records expiries about as often. */
const POLL_INTERVAL_MS = 1_000;
const POLL_DEADLINE_MS = 10_000;

/**
 * Reads the revocation log with a `LogReader`, and polls for expiries beside it. It polls only
 * while the consumer waits for an event, so at most one response is buffered. A failing poll does
 * not hold up revocations, but the watch counts as connected only while both sources work.
 */
export class ExpiryReader {
  readonly #context: ReaderContext;
  readonly #cursor: LogCursor;
  readonly #sink: ReaderSink<WatchEvent | ExpiredEvent>;
  readonly #log: LogReader;
  readonly #backoff: Backoff;
  readonly #closing = new AbortController();
  /** True until a new watch has polled once, so that its first checkpoint covers the expiries. */
  #isStarting: boolean;
  #logState: "connected" | "disconnected" | undefined;
  /** True from the start of a poll until the next one is due. */
  #isBusy = false;
  #isFailing = false;
  #persistentFailures = 0;
  #timer: Timer | undefined;

  constructor(
    context: ReaderContext,
    cursor: LogCursor,
    sink: ReaderSink<WatchEvent | ExpiredEvent>,
  ) {
    this.#context = context;
    this.#cursor = cursor;
    this.#sink = sink;
    this.#backoff = new Backoff(context.randomness);
    this.#isStarting = cursor.isStarting;
    this.#log = new LogReader(context, cursor, {
      ...sink,
      deliver: (events) => {
        sink.deliver(events.map((event) => this.#onLogEvent(event)));
      },
    });
  }

  /** Reads on. Call it whenever the consumer starts to wait, also after an empty delivery. */
  start(): void {
    if (!this.#isStarting) this.#log.start();
    if (this.#isBusy || !(this.#isStarting || this.#logState === "connected")) return;
    this.#isBusy = true;
    inBackground(() => this.#poll()).then(this.#onPages, this.#onFailure);
  }

  /** Closes the log's stream until the next `start`. A poll in flight still delivers its events. */
  stop(): void {
    this.#log.stop();
  }

  close(): void {
    this.#closing.abort();
    this.#timer?.cancel();
  }

  async #poll(): Promise<readonly ExpiryPage[]> {
    const options = { deadlineMs: POLL_DEADLINE_MS, signal: this.#closing.signal };
    return await this.#context.transport.listExpiries(this.#cursor.expiriesRequest(), options);
  }

  readonly #onPages = (pages: readonly ExpiryPage[]): void => {
    if (this.#closing.signal.aborted) return;
    if (this.#isFailing && this.#logState === "connected") {
      this.#sink.deliver([{ kind: "connected", checkpoint: this.#cursor.checkpoint() }]);
    }
    this.#isStarting = this.#isFailing = false;
    this.#persistentFailures = 0;
    this.#backoff.reset();
    if (pages.some(({ more }) => more)) this.#isBusy = false;
    else this.#pause(POLL_INTERVAL_MS);
    this.#sink.deliver(this.#cursor.applyExpiries(pages));
  };

  readonly #onFailure = (thrown: unknown): void => {
    if (this.#closing.signal.aborted) return;
    const error = toSessionAuthorityError(thrown);
    const isPersistent = PERSISTENT_CAUSES.has(causeOf(error));
    this.#persistentFailures = isPersistent ? this.#persistentFailures + 1 : 0;
    if (this.#persistentFailures >= PERSISTENT_FAILURES_MIN) {
      this.#sink.fail(error);
      return;
    }
    this.#pause(retryAfterMsOf(error) + this.#backoff.nextMs());
    if (!this.#isFailing && this.#logState !== "disconnected") {
      this.#sink.deliver([{ kind: "disconnected", error, checkpoint: this.#cursor.checkpoint() }]);
    }
    this.#isStarting = false;
    this.#isFailing = true;
  };

  #pause(delayMs: number): void {
    const onDue = (): void => {
      this.#isBusy = false;
      this.#sink.deliver([]);
    };
    this.#timer = this.#context.clock.setTimer(delayMs, onDue, "keeps-alive");
  }

  #onLogEvent(event: WatchEvent): WatchEvent {
    if (event.kind !== "connected" && event.kind !== "disconnected") return event;
    this.#logState = event.kind;
    return this.#isFailing ? { kind: "progress", checkpoint: event.checkpoint } : event;
  }
}
