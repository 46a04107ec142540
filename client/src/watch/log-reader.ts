import { type Clock, type Timer, TIMER_MAX_MS } from "../base/clock.ts";
import { retryAfterMsOf, SessionAuthorityError, toSessionAuthorityError } from "../base/errors.ts";
import type { WatchMessage } from "../base/event.ts";
import type { Randomness } from "../base/random.ts";
import { Backoff, STABLE_STREAM_MS } from "../sync/backoff.ts";
import { causeOf, PERSISTENT_FAILURES_MIN, PERSISTENT_CAUSES } from "../sync/failure-tracker.ts";
import { isPositionRefused } from "../sync/sync-context.ts";
import { inBackground } from "../tracing/background.ts";
import type { Transport, WatchCall, WatchStream } from "../transport/transport.ts";
import type { LogCursor } from "./log-cursor.ts";
import type { WatchEvent } from "./watch-event.ts";

/** The dependencies that all watchers of a client share. */
export interface ReaderContext {
  readonly transport: Pick<Transport, "watch" | "listExpiries">;
  readonly clock: Clock;
  readonly randomness: Randomness;
  readonly identity: Pick<WatchCall, "clientName" | "instanceId" | "sdkVersion">;
}

export interface ReaderSink<Event = WatchEvent> {
  deliver(events: readonly Event[]): void;
  /** Called for a failure that retrying does not fix. The reader has stopped. */
  fail(error: SessionAuthorityError): void;
}

interface Attempt {
  readonly hasPosition: boolean;
  stream?: WatchStream;
  openedAtMs?: number;
  messages: number;
}

/**
 * A stream that is silent for this long, or for L if that is longer, is replaced. A healthy stream
 * has a message at least every L/3.
 */
const SILENCE_MIN_MS = 10_000;

/** The number of messages for which a new watch waits for partitions that are slow to start. */
const STARTING_MESSAGES_MAX = 4;

/**
 * Keeps one watcher's stream open. It is separate from the cache's stream, so that it can stop and
 * resume at its own position.
 */
export class LogReader {
  readonly #context: ReaderContext;
  readonly #cursor: LogCursor;
  readonly #sink: ReaderSink;
  readonly #backoff: Backoff;
  #attempt: Attempt | undefined;
  #reopenTimer: Timer | undefined;
  #silenceTimer: Timer | undefined;
  #silenceMs = SILENCE_MIN_MS;
  #persistentFailures = 0;
  #reportedState: "connected" | "disconnected" | undefined;
  #lastCheckpoint = "";

  constructor(context: ReaderContext, cursor: LogCursor, sink: ReaderSink) {
    this.#context = context;
    this.#cursor = cursor;
    this.#sink = sink;
    this.#backoff = new Backoff(context.randomness);
  }

  /** Starts reading at the cursor, unless the reader is already running. */
  start(): void {
    if (this.#attempt === undefined && this.#reopenTimer === undefined) {
      inBackground(this.#open.bind(this));
    }
  }

  /** Closes the stream and stops reconnecting, until the next `start`. */
  stop(): void {
    this.#attempt?.stream?.cancel();
    this.#reopenTimer?.cancel();
    this.#silenceTimer?.cancel();
    this.#attempt = undefined;
    this.#reopenTimer = undefined;
  }

  #open(): void {
    this.stop();
    const call = { ...this.#context.identity, ...this.#cursor.request() };
    const attempt: Attempt = { hasPosition: call.position.length > 0, messages: 0 };
    this.#attempt = attempt;
    this.#expectMessage(attempt);
    try {
      attempt.stream = this.#context.transport.watch(call, {
        onMessage: (message) => {
          if (this.#attempt === attempt) this.#onMessage(attempt, message);
        },
        onEnd: (error) => {
          if (this.#attempt === attempt) this.#onEnd(attempt, error);
        },
      });
      // The attempt may have ended before `watch` returned.
      if (this.#attempt !== attempt) attempt.stream.cancel();
    } catch (thrown) {
      this.#onEnd(attempt, toSessionAuthorityError(thrown));
    }
  }

  #openIn(delayMs: number): void {
    this.#reopenTimer?.cancel();
    this.#reopenTimer = this.#context.clock.setTimer(delayMs, this.#open.bind(this), "keeps-alive");
  }

  #expectMessage(attempt: Attempt): void {
    const onSilence = (): void => {
      this.#onEnd(attempt, silenceError(this.#silenceMs));
    };
    this.#silenceTimer?.cancel();
    this.#silenceTimer = this.#context.clock.setTimer(this.#silenceMs, onSilence, "keeps-alive");
  }

  #onMessage(attempt: Attempt, message: WatchMessage): void {
    const { clock, randomness } = this.#context;
    if (message.kind === "goaway") {
      this.#openIn(randomness.fraction() * message.reconnectWithinMs);
      return;
    }
    if (message.kind === "opened") {
      attempt.openedAtMs = clock.monotonicMs();
      this.#persistentFailures = 0;
      this.#silenceMs = Math.min(Math.max(SILENCE_MIN_MS, message.maxStalenessMs), TIMER_MAX_MS);
    }
    attempt.messages += 1;
    this.#expectMessage(attempt);
    // A watch that is still starting has to report `connected` before its first log event.
    const before = message.kind === "batch" ? this.#connected() : [];
    const cursorEvents = this.#cursor.apply(message);
    if (this.#cursor.isStarting && attempt.messages < STARTING_MESSAGES_MAX) return;
    const events = [...before, ...cursorEvents, ...this.#connected()];
    const checkpoint = this.#cursor.checkpoint();
    const hasMoved = checkpoint !== (events.at(-1)?.checkpoint ?? this.#lastCheckpoint);
    this.#lastCheckpoint = checkpoint;
    this.#sink.deliver(hasMoved ? [...events, { kind: "progress", checkpoint }] : events);
  }

  #connected(): readonly WatchEvent[] {
    if (this.#reportedState === "connected") return [];
    this.#reportedState = "connected";
    return [{ kind: "connected", checkpoint: this.#cursor.checkpoint() }];
  }

  #onEnd({ hasPosition, openedAtMs = Infinity }: Attempt, error: SessionAuthorityError): void {
    this.stop();
    const isRefused = hasPosition && isPositionRefused(error);
    const isPersistent = !isRefused && PERSISTENT_CAUSES.has(causeOf(error));
    this.#persistentFailures = isPersistent ? this.#persistentFailures + 1 : 0;
    if (this.#persistentFailures >= PERSISTENT_FAILURES_MIN) {
      this.#sink.fail(error);
      return;
    }
    if (this.#context.clock.monotonicMs() - openedAtMs >= STABLE_STREAM_MS) this.#backoff.reset();
    this.#openIn(retryAfterMsOf(error) + this.#backoff.nextMs());
    if (isRefused) {
      this.#cursor.markRefused();
    } else if (this.#reportedState !== "disconnected") {
      this.#reportedState = "disconnected";
      this.#sink.deliver([{ kind: "disconnected", error, checkpoint: this.#cursor.checkpoint() }]);
    }
  }
}

function silenceError(forMs: number): SessionAuthorityError {
  return new SessionAuthorityError({
    reason: "timeout",
    applied: "no",
    message: `WatchRevocations ended: the authority sent nothing for ${forMs} ms`,
    retryable: true,
  });
}
