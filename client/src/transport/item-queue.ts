import { isExpiringWrite } from "@coatcheck/proto/internal/write-deadlines";
import { status as Code } from "@grpc/grpc-js";
import type { Span } from "@opentelemetry/api";

import type { Clock, Timer } from "../base/clock.ts";
import {
  type FailureReason,
  isShed,
  retryAfterMsOf,
  SessionAuthorityError,
  toSessionAuthorityError,
} from "../base/errors.ts";
import { inBackground } from "../tracing/background.ts";
import { activeSpans } from "../tracing/spans.ts";
import {
  expiredInQueue,
  ItemBacklog,
  type OutgoingItem,
  type PendingItem,
} from "./item-backlog.ts";
import { ITEM_BYTES_MAX, ItemStream, type StreamContext, type StreamEnd } from "./item-stream.ts";
import { isStoreFailure, planRetry, withAppliedUnknown, withRetries } from "./retry.ts";
import { closedError } from "./unary-call.ts";

/** The failure reasons of a proxy with a method allowlist. */
const STREAM_UNSUPPORTED_REASONS: ReadonlySet<FailureReason> = new Set<FailureReason>([
  "not-implemented",
  "caller-not-allowed",
  "invalid-field",
]);

/** How long unary calls are used after a stream was refused as unsupported, or otherwise, in ms. */
const STREAM_UNSUPPORTED_FALLBACK_MS = 60_000;
const STREAM_REFUSED_FALLBACK_MS = 2_000;

/** So many held-back streams in a row mean a proxy that buffers requests, and not a pause (P-117). */
const HELD_BACK_STREAMS_MAX = 3;

/**
 * A check for expired items visits all items. To bound its share of the CPU, the next check waits
 * 1 ms for each so many queued items, up to a maximum in ms.
 */
const ITEMS_PER_MS_OF_EXPIRY_DELAY = 50;
const EXPIRY_DELAY_MAX_MS = 10;

/**
 * A replacement stream brings new credit, and large requests cause frequent replacements. No stream
 * is therefore opened while the requests that await results on retired streams exceed this size.
 */
const RETIRED_BYTES_MAX = 1024 * 1024;

/**
 * Sends calls as the items of one streaming method. It queues them until there is credit, enforces
 * their deadlines, retries them, replaces streams and falls back to unary calls (P-111 to P-117).
 */
export class ItemQueue {
  readonly #context: StreamContext;
  readonly #clock: Clock;
  readonly #backlog = new ItemBacklog();
  /** The current stream, and the retired ones that have not ended yet. */
  readonly #streams = new Set<ItemStream>();
  #currentStream: ItemStream | undefined;
  /** The items that wait for a retry, by the timer that starts it. */
  readonly #itemsByRetryTimer = new Map<Timer, readonly PendingItem[]>();
  #expiryTimer: Timer | undefined;
  #nextExpiryCheckAtMs = Infinity;
  /** The function that scheduled a flush. A fake one drops it when real timers are restored. */
  #flushScheduledBy: typeof setImmediate | undefined;
  /** Unary calls are used until this time on the monotonic clock. */
  #unaryFallbackUntilMs = -Infinity;
  /** True if the last stream that ended reached a peer but got no response. */
  #lastStreamWasUnanswered = false;
  /** The latest streams in a row that got their first response only after they were half-closed. */
  #heldBackStreams = 0;

  constructor(context: StreamContext) {
    this.#context = context;
    this.#clock = context.retries.clock;
    context.open.add(() => {
      this.#close();
    });
    context.onProxyFull?.add(() => {
      if (this.#backlog.size === 0) this.#currentStream?.retireIfIdle();
    });
  }

  /** Sends one call. Rejects with a `SessionAuthorityError`. */
  send<Reply>(outgoing: OutgoingItem<Reply>, parents?: readonly Span[]): Promise<Reply> {
    const nowMs = this.#clock.monotonicMs();
    const deadlineAtMs = nowMs + outgoing.deadlineMs;
    const parentSpans = this.#context.tracer && (parents ?? activeSpans());
    return new Promise((resolve, reject) => {
      const item: PendingItem<Reply> = {
        outgoing,
        deadlineAtMs,
        parentSpans,
        resolve,
        reject,
        failures: 0,
        mayHaveApplied: false,
      };
      const isUnary =
        nowMs < this.#unaryFallbackUntilMs ||
        outgoing.request.length > ITEM_BYTES_MAX ||
        this.#context.open.isClosed;
      if (isUnary) this.#sendUnary(item);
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
    if (this.#flushScheduledBy === setImmediate || this.#backlog.size === 0) return;
    this.#flushScheduledBy = setImmediate;
    inBackground(() => setImmediate(this.#flush));
  }

  readonly #flush = (): void => {
    this.#flushScheduledBy = undefined;
    if (this.#backlog.size === 0) return;
    try {
      if (this.#usableStream()?.write(this.#backlog) === true) this.#flushSoon();
    } catch (thrown) {
      // grpc-js throws if the channel is closed. An exception here would crash the process.
      const error = toSessionAuthorityError(thrown);
      for (const item of this.#backlog.removeDue(Infinity)) fail(item, error);
    }
  };

  /** Returns undefined if the backlog has to wait for results on retired streams. */
  #usableStream(): ItemStream | undefined {
    if (this.#currentStream?.isUsable === true) return this.#currentStream;
    this.#currentStream?.retire();
    let retiredBytes = 0;
    for (const { awaitedBytes } of this.#streams) retiredBytes += awaitedBytes;
    if (retiredBytes > RETIRED_BYTES_MAX) return undefined;
    const stream: ItemStream = new ItemStream(
      this.#context,
      {
        onFailure: (item, error, isChannelReplaced) => {
          // The caller is still waiting, so the stream's times are wrong on the authority (P-139).
          if (error.reason === "not-started" && isExpiringWrite(item.outgoing.method.name)) {
            stream.retire();
            this.#sendUnary(item);
            return;
          }
          // The proxy may give the next stream to a healthy instance.
          const { ejector } = this.#context.retries;
          if (isStoreFailure(error) && ejector.recentOutcome() === "mixed") stream.retire();
          // A failure on the previous channel must not count against the instance of the new one.
          if (isChannelReplaced && error.retryable) {
            item.mayHaveApplied ||= error.applied === "unknown";
            this.#enqueue(item);
          } else this.#sendUnary(item, error);
        },
        onAccepted: (wasHeldBack) => {
          this.#lastStreamWasUnanswered = false;
          this.#heldBackStreams = wasHeldBack ? this.#heldBackStreams + 1 : 0;
          if (this.#heldBackStreams >= HELD_BACK_STREAMS_MAX) {
            this.#fallBack(STREAM_UNSUPPORTED_FALLBACK_MS, "timeout");
          } else if (wasHeldBack) {
            // The queued items have waited for this response, and may not survive another such wait.
            for (const item of this.#backlog.removeDue(Infinity)) this.#sendUnary(item);
          } else this.#unaryFallbackUntilMs = -Infinity;
        },
        onResponse: () => {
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
      // Later items must get a check of their own, in case fake timers drop this one.
      this.#nextExpiryCheckAtMs = Infinity;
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

  #onStreamEnd(stream: ItemStream, { error, items, hadResponse, isWithdrawn }: StreamEnd): void {
    this.#streams.delete(stream);
    const isCurrent = stream === this.#currentStream;
    if (isCurrent) this.#currentStream = undefined;
    if (isWithdrawn) {
      for (const item of items) this.#enqueue(item);
      return;
    }
    // If a stream cannot be opened, the queued items would fail in the same way.
    if (isCurrent && !hadResponse) items = [...items, ...this.#backlog.removeDue(Infinity)];
    this.#flushSoon();
    const unaryFallbackMs = hadResponse ? 0 : this.#unaryFallbackMsAfter(error);
    if (unaryFallbackMs > 0) {
      this.#fallBack(unaryFallbackMs, error.reason);
      for (const item of items) this.#sendUnary(item);
    } else if (items.length > 0) {
      this.#retry(items, hadResponse ? asRetryable(error) : error);
    }
  }

  /** Sends new and queued items as unary calls for a while. */
  #fallBack(forMs: number, reason: FailureReason): void {
    if (this.#unaryFallbackUntilMs === -Infinity) {
      const { logger, method } = this.#context;
      logger?.info(`${method.name} was refused; unary calls are used until it is accepted`, {
        reason,
      });
    }
    this.#unaryFallbackUntilMs = this.#clock.monotonicMs() + forMs;
    for (const item of this.#backlog.removeDue(Infinity)) this.#sendUnary(item);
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
    if (!error.retryable || this.#context.open.isClosed) {
      for (const item of items) fail(item, error);
      return;
    }
    const { attemptsMax, backoffMs } = planRetry(this.#context.retries, error, {
      attempts: 1 + (items[0]?.failures ?? 0),
      // The authority has not processed the items of a stream that it drained.
      isFree: error.reason === "draining",
    });
    const retryAtMs = this.#clock.monotonicMs() + backoffMs;
    const retryItems: PendingItem[] = [];
    for (const item of items) {
      item.failures += 1;
      if (item.failures < attemptsMax && retryAtMs < item.deadlineAtMs) retryItems.push(item);
      else fail(item, error);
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
    const { outgoing, parentSpans } = item;
    const remainingMs = item.deadlineAtMs - this.#clock.monotonicMs();
    if (remainingMs <= 0) {
      fail(item, failure ?? expiredInQueue(item));
      return;
    }
    let firstFailure = failure;
    withRetries(this.#context.retries, remainingMs, async (deadlineMs) => {
      const streamFailure = firstFailure;
      firstFailure = undefined;
      if (streamFailure !== undefined) throw streamFailure;
      outgoing.onSend?.();
      return await outgoing.callUnary({ deadlineMs, parents: parentSpans });
    }).then(
      (reply) => {
        item.resolve(reply);
      },
      (thrown: unknown) => {
        fail(item, toSessionAuthorityError(thrown));
      },
    );
  }

  #close(): void {
    const { name } = this.#context.method;
    const error = closedError(name, "no");
    this.#expiryTimer?.cancel();
    for (const item of this.#backlog.removeDue(Infinity)) fail(item, error);
    for (const stream of this.#streams)
      stream.end(closedError(name, stream.isConnected ? "unknown" : "no"), Code.CANCELLED);
    for (const [timer, items] of this.#itemsByRetryTimer) {
      timer.cancel();
      for (const item of items) fail(item, error);
    }
  }
}

/**
 * Rejects an item with an error that names its own method, even if the whole stream failed. The error
 * claims that nothing was applied only if that is true of all attempts.
 */
function fail(item: PendingItem, error: SessionAuthorityError): void {
  const { reason, applied, retryable, retryAfterMs, connectionFailure, metadata, cause } = error;
  const message = error.message.replace(
    /^Stream(?:\w+Writes|Delegations)/,
    item.outgoing.method.name,
  );
  const details = { reason, applied, retryable, retryAfterMs, connectionFailure, metadata, cause };
  const own =
    message === error.message ? error : new SessionAuthorityError({ ...details, message });
  item.reject(withAppliedUnknown(own, item.mayHaveApplied));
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
