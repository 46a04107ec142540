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
const STREAM_UNSUPPORTED_REASONS: ReadonlySet<FailureReason> = new Set<FailureReason>([
  "not-implemented",
  "caller-not-allowed",
  "invalid-field",
]);

/** How long unary calls are used after a stream was refused as unsupported, or otherwise, in ms. */
const STREAM_UNSUPPORTED_FALLBACK_MS = 60_000;
const STREAM_REFUSED_FALLBACK_MS = 2_000;

/**
 * A check for expired items visits all items. To bound its share of the CPU, the next check waits
 * 1 ms for each so many queued items, up to a maximum in ms.
 */
const ITEMS_PER_MS_OF_EXPIRY_DELAY = 50;
const EXPIRY_DELAY_MAX_MS = 10;

/** Makes one attempt at a unary validation call. */
type ValidateUnary = (call: ValidateCall, options: CallOptions) => Promise<ValidationReply>;

/**
 * Sends validations over a StreamValidations call. It queues them until there is credit, enforces
 * their deadlines, retries them, replaces streams and falls back to unary calls (P-111 to P-117).
 */
export class ValidationQueue {
  readonly #context: CallContext<SessionServiceClient>;
  readonly #validateUnary: ValidateUnary;
  readonly #clock: Clock;
  readonly #backlog = new ValidationBacklog();
  /** The current stream, and the retired ones that have not ended yet. */
  readonly #streams = new Set<ValidationStream>();
  #currentStream: ValidationStream | undefined;
  /** The items that wait for a retry, by the timer that starts it. */
  readonly #itemsByRetryTimer = new Map<Timer, readonly PendingItem[]>();
  #expiryTimer: Timer | undefined;
  #nextExpiryCheckAtMs = Infinity;
  #isFlushScheduled = false;
  /** Unary calls are used until this time on the monotonic clock. */
  #unaryFallbackUntilMs = -Infinity;
  /** True if the last stream that ended reached a peer but got no response. */
  #lastStreamWasUnanswered = false;

  constructor(context: CallContext<SessionServiceClient>, validateUnary: ValidateUnary) {
    this.#context = context;
    this.#validateUnary = validateUnary;
    this.#clock = context.retries.clock;
    context.open.add(() => {
      this.#close();
    });
  }

  /** Sends one validation. Rejects with a `SessionAuthorityError`. */
  send(validation: OutgoingValidation): Promise<ValidationReply> {
    const nowMs = this.#clock.monotonicMs();
    const deadlineAtMs = nowMs + validation.deadlineMs;
    const parentSpans = this.#context.tracer && activeSpans();
    return new Promise((resolve, reject) => {
      const item: PendingItem = {
        validation,
        deadlineAtMs,
        parentSpans,
        resolve,
        reject,
        failures: 0,
        mayHaveApplied: false,
      };
      if (nowMs < this.#unaryFallbackUntilMs || this.#context.open.isClosed) this.#sendUnary(item);
      else this.#enqueue(item);
    });
  }

  #enqueue(item: PendingItem): void {
    this.#backlog.add(item);
    this.#scheduleExpiry(item.deadlineAtMs);
    this.#flushSoon();
  }

  /** Sends the backlog at the end of this turn of the event loop. */
  #flushSoon(): void {
    if (this.#isFlushScheduled || this.#backlog.size === 0) return;
    this.#isFlushScheduled = true;
    inBackground(() => setImmediate(this.#flush));
  }

  readonly #flush = (): void => {
    this.#isFlushScheduled = false;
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
    if (this.#currentStream?.isUsable === true) return this.#currentStream;
    this.#currentStream?.retire();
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
          this.#unaryFallbackUntilMs = -Infinity;
          this.#flushSoon();
        },
        onEnd: (endedStream, streamEnd) => {
          this.#onStreamEnd(endedStream, streamEnd);
        },
      },
      this.#currentStream,
    );
    this.#streams.add(stream);
    this.#currentStream = stream;
    return stream;
  }

  #scheduleExpiry(atMs: number): void {
    if (atMs >= this.#nextExpiryCheckAtMs) return;
    this.#expiryTimer?.cancel();
    this.#nextExpiryCheckAtMs = atMs;
    // The stream's call keeps the process alive.
    this.#expiryTimer = this.#clock.setTimer(Math.ceil(atMs - this.#clock.monotonicMs()), () => {
      // Timers run before I/O. In a busy process, the results may have arrived but still be unread.
      setImmediate(this.#expireOverdueItems);
    });
  }

  readonly #expireOverdueItems = (): void => {
    const nowMs = this.#clock.monotonicMs();
    this.#nextExpiryCheckAtMs = Infinity;
    for (const item of this.#backlog.removeDue(nowMs)) item.reject(expiredInQueue(item));
    let nextDeadlineMs = this.#backlog.nextDeadlineMs();
    for (const stream of this.#streams)
      nextDeadlineMs = Math.min(nextDeadlineMs, stream.expireOverdueItems(nowMs));
    const expiryDelayMs = Math.min(
      Math.floor(this.#backlog.size / ITEMS_PER_MS_OF_EXPIRY_DELAY),
      EXPIRY_DELAY_MAX_MS,
    );
    this.#scheduleExpiry(Math.max(nextDeadlineMs, nowMs + expiryDelayMs));
    // The expired items may have made the stream unusable.
    this.#flushSoon();
  };

  #onStreamEnd(stream: ValidationStream, { error, items, hadResponse }: StreamEnd): void {
    this.#streams.delete(stream);
    const isCurrent = stream === this.#currentStream;
    if (isCurrent) this.#currentStream = undefined;
    // If a stream cannot be opened, the queued items would fail in the same way.
    if (isCurrent && !hadResponse) items = [...items, ...this.#backlog.removeDue(Infinity)];
    this.#flushSoon();
    const unaryFallbackMs = hadResponse ? 0 : this.#unaryFallbackMsAfter(error);
    if (unaryFallbackMs > 0) {
      if (this.#unaryFallbackUntilMs === -Infinity) {
        this.#context.logger?.info(
          "the validation stream was refused; cache misses use unary calls until it is accepted",
          { reason: error.reason },
        );
      }
      this.#unaryFallbackUntilMs = this.#clock.monotonicMs() + unaryFallbackMs;
      for (const item of items) this.#sendUnary(item);
    } else if (items.length > 0) {
      this.#retry(items, hadResponse ? asRetryable(error) : error);
    }
  }

  /** Returns how long to use unary calls after a stream ended without a response (P-117). */
  #unaryFallbackMsAfter(error: SessionAuthorityError): number {
    if (STREAM_UNSUPPORTED_REASONS.has(error.reason)) return STREAM_UNSUPPORTED_FALLBACK_MS;
    // If the authority is shedding load, unary calls would only add to it.
    if (isShed(error) || error.reason === "closed") return 0;
    if (!error.retryable) return Math.max(STREAM_REFUSED_FALLBACK_MS, retryAfterMsOf(error));
    if (error.reason !== "unreachable" || error.applied === "no") return 0;
    // One such failure is a lost connection. Two in a row suggest a proxy that cannot carry streams.
    const isRepeatedFailure = this.#lastStreamWasUnanswered;
    this.#lastStreamWasUnanswered = true;
    return isRepeatedFailure ? STREAM_REFUSED_FALLBACK_MS : 0;
  }

  /**
   * Queues the items of a broken stream again after a backoff, or fails those that may not be
   * retried (P-86). The stream costs the retry budget one token, however many items it had.
   */
  #retry(items: readonly PendingItem[], error: SessionAuthorityError): void {
    const { budget, randomness } = this.#context.retries;
    // The authority has not processed the items of a stream that it refused or drained.
    const bypassesRetryBudget = error.reason === "overloaded" || error.reason === "draining";
    const mayRetry =
      error.retryable && !this.#context.open.isClosed && (bypassesRetryBudget || budget.spend());
    const backoffCeilingMs = BACKOFF_STEP_MS * (1 + (items[0]?.failures ?? 0));
    const backoffMs = Math.max(randomness.fraction() * backoffCeilingMs, retryAfterMsOf(error));
    const retryAtMs = this.#clock.monotonicMs() + backoffMs;
    const retryItems: PendingItem[] = [];
    for (const item of items) {
      item.failures += 1;
      item.mayHaveApplied ||= error.applied === "unknown";
      if (mayRetry && item.failures < ATTEMPTS_MAX && retryAtMs < item.deadlineAtMs)
        retryItems.push(item);
      else item.reject(withAppliedUnknown(error, item.mayHaveApplied));
    }
    if (retryItems.length === 0) return;
    const timer = this.#clock.setTimer(
      backoffMs,
      () => {
        this.#itemsByRetryTimer.delete(timer);
        for (const item of retryItems) this.#enqueue(item);
      },
      "keeps-alive",
    );
    this.#itemsByRetryTimer.set(timer, retryItems);
  }

  /**
   * Completes an item with unary calls. `failure` is the item's result on a stream, and counts as
   * the first attempt. Unlike a stream, a unary retry goes to the next authority instance (P-113).
   */
  #sendUnary(item: PendingItem, failure?: SessionAuthorityError): void {
    const { validation, parentSpans } = item;
    const remainingMs = item.deadlineAtMs - this.#clock.monotonicMs();
    if (remainingMs <= 0) {
      item.reject(failure ?? expiredInQueue(item));
      return;
    }
    let firstFailure = failure;
    withRetries(this.#context.retries, remainingMs, async (deadlineMs) => {
      const streamFailure = firstFailure;
      firstFailure = undefined;
      if (streamFailure !== undefined) throw streamFailure;
      validation.onSend();
      return await this.#validateUnary(validation.call, { deadlineMs, parents: parentSpans });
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
    for (const [timer, items] of this.#itemsByRetryTimer) {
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
