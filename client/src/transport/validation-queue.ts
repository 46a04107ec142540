import type { SessionServiceClient } from "@coatcheck/proto";
import { status as Code } from "@grpc/grpc-js";

import type { Clock, Timer } from "../base/clock.js";
import {
  type FailureReason,
  isShed,
  retryAfterMsOf,
  SessionAuthorityError,
  toSessionAuthorityError,
} from "../base/errors.js";
import type { ValidationReply } from "../base/session.js";
import { inBackground } from "../telemetry/tracing/background.js";
import { activeSpans } from "../telemetry/tracing/spans.js";
import { withAppliedUnknown, isStoreFailure, withRetries } from "./retry.js";
import type { CallOptions, OutgoingValidation, ValidateCall } from "./transport.js";
import type { CallContext } from "./unary-call.js";
import { expiredInQueue, ValidationBacklog, type PendingItem } from "./validation-backlog.js";
import { ValidationStream, type StreamEnd } from "./validation-stream.js";

const ATTEMPTS_MAX = 3;
const BACKOFF_STEP_MS = 20;

/** The failure reasons of an older authority, or of a proxy with a method allowlist. */
const UNSUPPORTED_REASONS: ReadonlySet<FailureReason> = new Set<FailureReason>([
  "not-implemented",
  "caller-not-allowed",
  "invalid-field",
]);

/** How long unary calls are used after a stream was refused as unsupported, or otherwise, in ms. */
const UNSUPPORTED_PAUSE_MS = 60_000;
const REFUSED_PAUSE_MS = 2_000;

/**
 * A check for expired items visits all items. To bound its share of the CPU, the next check waits
 * 1 ms for each so many queued items, up to a maximum in ms.
 */
const ITEMS_PER_SLACK_MS = 50;
const EXPIRY_SLACK_MAX_MS = 10;

/** Makes one attempt at a unary validation call. */
type ValidateUnary = (call: ValidateCall, options: CallOptions) => Promise<ValidationReply>;

/**
 * Sends validations over a StreamValidations call. It queues them until there is credit, enforces
 * their deadlines, retries them, replaces streams and falls back to unary calls (P-111 to P-117).
 */
export class ValidationQueue {
  readonly #context: CallContext<SessionServiceClient>;
  readonly #unary: ValidateUnary;
  readonly #clock: Clock;
  readonly #backlog = new ValidationBacklog();
  /** The current stream, and the retired ones that have not ended yet. */
  readonly #streams = new Set<ValidationStream>();
  #current: ValidationStream | undefined;
  /** The items that wait for a retry, by the timer that starts it. */
  readonly #retries = new Map<Timer, readonly PendingItem[]>();
  #expiryTimer: Timer | undefined;
  #expiryAtMs = Infinity;
  #isFlushDue = false;
  /** Unary calls are used until this time on the monotonic clock. */
  #unaryUntilMs = -Infinity;
  /** True if the last stream that ended reached a peer but got no response. */
  #lastStreamWasUnanswered = false;

  constructor(context: CallContext<SessionServiceClient>, unary: ValidateUnary) {
    this.#context = context;
    this.#unary = unary;
    this.#clock = context.retries.clock;
    context.open.add(() => {
      this.#close();
    });
  }

  /** Sends one validation. Rejects with a `SessionAuthorityError`. */
  send(outgoing: OutgoingValidation): Promise<ValidationReply> {
    const nowMs = this.#clock.monotonicMs();
    const endsAtMs = nowMs + outgoing.deadlineMs;
    const parentSpans = this.#context.tracer && activeSpans();
    return new Promise((resolve, reject) => {
      const item = {
        outgoing,
        endsAtMs,
        parents: parentSpans,
        resolve,
        reject,
        failures: 0,
        mayHaveApplied: false,
      };
      if (nowMs < this.#unaryUntilMs || this.#context.open.isClosed) this.#sendUnary(item);
      else this.#enqueue(item);
    });
  }

  #enqueue(item: PendingItem): void {
    this.#backlog.add(item);
    this.#scheduleExpiry(item.endsAtMs);
    this.#flushSoon();
  }

  /** Sends the backlog at the end of this turn of the event loop. */
  #flushSoon(): void {
    if (this.#isFlushDue || this.#backlog.size === 0) return;
    this.#isFlushDue = true;
    inBackground(() => setImmediate(this.#flush));
  }

  readonly #flush = (): void => {
    this.#isFlushDue = false;
    if (this.#backlog.size === 0) return;
    try {
      if (this.#usableStream().write(this.#backlog)) this.#flushSoon();
    } catch (thrown) {
      // grpc-js throws if the channel is closed. An exception here would crash the process.
      const error = toSessionAuthorityError(thrown);
      for (const item of this.#backlog.removeDue(Infinity)) item.reject(error);
    }
  };

  #usableStream(): ValidationStream {
    if (this.#current?.isUsable === true) return this.#current;
    this.#current?.retire();
    const stream: ValidationStream = new ValidationStream(
      this.#context,
      {
        onFailure: (item, error, isChannelReplaced) => {
          // The proxy may give the next stream to a healthy instance.
          if (isStoreFailure(error) && this.#context.retries.ejector.isMixed) stream.retire();
          // A failure on the previous channel must not count against the instance of the new one.
          if (isChannelReplaced && error.retryable) {
            item.mayHaveApplied ||= error.applied === "unknown";
            this.#enqueue(item);
          } else this.#sendUnary(item, error);
        },
        onResponse: () => {
          this.#lastStreamWasUnanswered = false;
          this.#unaryUntilMs = -Infinity;
          this.#flushSoon();
        },
        onEnd: (ended, end) => {
          this.#onStreamEnd(ended, end);
        },
      },
      this.#current,
    );
    this.#streams.add(stream);
    this.#current = stream;
    return stream;
  }

  #scheduleExpiry(atMs: number): void {
    if (atMs >= this.#expiryAtMs) return;
    this.#expiryTimer?.cancel();
    this.#expiryAtMs = atMs;
    // The stream's call keeps the process alive.
    this.#expiryTimer = this.#clock.setTimer(Math.ceil(atMs - this.#clock.monotonicMs()), () => {
      // Timers run before I/O. In a busy process, the results may have arrived but still be unread.
      setImmediate(this.#expire);
    });
  }

  readonly #expire = (): void => {
    const nowMs = this.#clock.monotonicMs();
    this.#expiryAtMs = Infinity;
    for (const item of this.#backlog.removeDue(nowMs)) item.reject(expiredInQueue(item));
    let nextMs = this.#backlog.nextDeadlineMs();
    for (const stream of this.#streams) nextMs = Math.min(nextMs, stream.expire(nowMs));
    const slackMs = Math.min(
      Math.floor(this.#backlog.size / ITEMS_PER_SLACK_MS),
      EXPIRY_SLACK_MAX_MS,
    );
    this.#scheduleExpiry(Math.max(nextMs, nowMs + slackMs));
    // The expired items may have made the stream unusable.
    this.#flushSoon();
  };

  #onStreamEnd(stream: ValidationStream, { error, items, wasAccepted }: StreamEnd): void {
    this.#streams.delete(stream);
    const isCurrent = stream === this.#current;
    if (isCurrent) this.#current = undefined;
    // If a stream cannot be opened, the queued items would fail in the same way.
    if (isCurrent && !wasAccepted) items = [...items, ...this.#backlog.removeDue(Infinity)];
    this.#flushSoon();
    const pauseMs = wasAccepted ? 0 : this.#pauseMsAfter(error);
    if (pauseMs > 0) {
      if (this.#unaryUntilMs === -Infinity) {
        this.#context.logger?.info(
          "the validation stream was refused; cache misses use unary calls until it is accepted",
          { reason: error.reason },
        );
      }
      this.#unaryUntilMs = this.#clock.monotonicMs() + pauseMs;
      for (const item of items) this.#sendUnary(item);
    } else if (items.length > 0) {
      this.#retry(items, wasAccepted ? asRetryable(error) : error);
    }
  }

  /** Returns how long to use unary calls after a stream ended without a response (P-117). */
  #pauseMsAfter(error: SessionAuthorityError): number {
    if (UNSUPPORTED_REASONS.has(error.reason)) return UNSUPPORTED_PAUSE_MS;
    // If the authority is shedding load, unary calls would only add to it.
    if (isShed(error) || error.reason === "closed") return 0;
    if (!error.retryable) return Math.max(REFUSED_PAUSE_MS, retryAfterMsOf(error));
    if (error.reason !== "unreachable" || error.applied === "no") return 0;
    // One such failure is a lost connection. Two in a row suggest a proxy that cannot carry streams.
    const isRepeated = this.#lastStreamWasUnanswered;
    this.#lastStreamWasUnanswered = true;
    return isRepeated ? REFUSED_PAUSE_MS : 0;
  }

  /**
   * Queues the items of a broken stream again after a backoff, or fails those that may not be
   * retried (P-86). The stream costs the retry budget one token, however many items it had.
   */
  #retry(items: readonly PendingItem[], error: SessionAuthorityError): void {
    const { budget, randomness } = this.#context.retries;
    // The authority has not processed the items of a stream that it refused or drained.
    const bypassesBudget = error.reason === "overloaded" || error.reason === "draining";
    const mayRetry =
      error.retryable && !this.#context.open.isClosed && (bypassesBudget || budget.spend());
    const stepMs = BACKOFF_STEP_MS * (1 + (items[0]?.failures ?? 0));
    const backoffMs = Math.max(randomness.fraction() * stepMs, retryAfterMsOf(error));
    const retryAtMs = this.#clock.monotonicMs() + backoffMs;
    const retryItems: PendingItem[] = [];
    for (const item of items) {
      item.failures += 1;
      item.mayHaveApplied ||= error.applied === "unknown";
      if (mayRetry && item.failures < ATTEMPTS_MAX && retryAtMs < item.endsAtMs)
        retryItems.push(item);
      else item.reject(withAppliedUnknown(error, item.mayHaveApplied));
    }
    if (retryItems.length === 0) return;
    const timer = this.#clock.setTimer(
      backoffMs,
      () => {
        this.#retries.delete(timer);
        for (const item of retryItems) this.#enqueue(item);
      },
      "keeps-alive",
    );
    this.#retries.set(timer, retryItems);
  }

  /**
   * Completes an item with unary calls. `failure` is the item's result on a stream, and counts as
   * the first attempt. Unlike a stream, a unary retry goes to the next authority instance (P-113).
   */
  #sendUnary(item: PendingItem, failure?: SessionAuthorityError): void {
    const { outgoing, parents: parentSpans } = item;
    const remainingMs = item.endsAtMs - this.#clock.monotonicMs();
    if (remainingMs <= 0) {
      item.reject(failure ?? expiredInQueue(item));
      return;
    }
    let firstFailure = failure;
    withRetries(this.#context.retries, remainingMs, async (deadlineMs) => {
      const streamFailure = firstFailure;
      firstFailure = undefined;
      if (streamFailure !== undefined) throw streamFailure;
      outgoing.onSend();
      return await this.#unary(outgoing.call, { deadlineMs, parents: parentSpans });
    }).then(item.resolve, (thrown: unknown) => {
      item.reject(withAppliedUnknown(toSessionAuthorityError(thrown), item.mayHaveApplied));
    });
  }

  #close(): void {
    const message = "Cannot validate the token: the client was closed";
    const error = new SessionAuthorityError({ reason: "closed", applied: "unknown", message });
    this.#expiryTimer?.cancel();
    for (const item of this.#backlog.removeDue(Infinity)) item.reject(error);
    for (const stream of this.#streams) stream.end(error, Code.CANCELLED);
    for (const [timer, items] of this.#retries) {
      timer.cancel();
      for (const item of items) item.reject(error);
    }
  }
}

/**
 * Makes the error of a stream that broke retryable. Its status describes the stream, such as a reset
 * by a proxy, and says nothing about the items.
 */
function asRetryable(error: SessionAuthorityError): SessionAuthorityError {
  if (error.retryable) return error;
  const { reason, message, retryAfterMs, metadata } = error;
  return new SessionAuthorityError({
    // `cancelled` would claim that the caller gave up.
    reason: reason === "cancelled" ? "unreachable" : reason,
    applied: "unknown",
    message,
    retryable: true,
    retryAfterMs,
    metadata,
  });
}
