import { context, type Context } from "@opentelemetry/api";

import type { Clock } from "../base/clock.js";
import { SessionAuthorityError, toSessionAuthorityError } from "../base/errors.js";
import type { ValidationReply } from "../base/session.js";
import { activeSpans } from "../tracing/spans.js";
import type { BatchReply, ValidateCall, Transport } from "../transport/transport.js";
import { isRepeatedAfter, isSplitAfter, pauseMsAfter } from "./batch-failure.js";
import { Lanes, type LaneItem } from "./lanes.js";

/**
 * The fraction of its deadline that a request may spend queued. After that it is sent, and the
 * authority's limits apply.
 */
const QUEUE_WAIT_FRACTION = 0.25;

/**
 * The fraction of its deadline that must remain for a retry. With less, a retry would only add
 * load.
 */
const REPEAT_PART = 0.1;

/** A request to send. */
interface Outgoing {
  readonly call: ValidateCall;
  readonly partition: number;
  /**
   * The time from now until the request fails with `timeout`, in ms, including queueing and
   * retries.
   */
  readonly deadlineMs: number;
  /**
   * Called just before each attempt is passed to the transport. The response belongs to the last
   * one (P-112).
   */
  readonly onSend: () => void;
}

/** A request that is queued in a lane or in flight. */
interface Pending extends LaneItem {
  readonly outgoing: Outgoing;
  /** The request's deadline, on the monotonic clock. */
  readonly endsAtMs: number;
  /**
   * The caller's trace context. It is saved because the lane may be flushed in another request's
   * context.
   */
  readonly trace: Context;
  readonly resolve: (reply: ValidationReply) => void;
  readonly reject: (error: unknown) => void;
}

/** Sends validation requests, and combines concurrent ones into batches when possible. */
export class Batcher {
  readonly #transport: Pick<Transport, "validate" | "validateBatch">;
  readonly #clock: Clock;
  readonly #lanes: Lanes<Pending>;
  /** Batching is suspended until this time on the monotonic clock. */
  #notBeforeMs: number;

  constructor(
    transport: Pick<Transport, "validate" | "validateBatch">,
    { clock, batching }: { readonly clock: Clock; readonly batching: boolean },
  ) {
    this.#transport = transport;
    this.#clock = clock;
    this.#notBeforeMs = batching && transport.validateBatch !== undefined ? -Infinity : Infinity;
    this.#lanes = new Lanes(clock, (items, done) => {
      this.#send(items).then(done, done);
    });
  }

  /** Sends one validation, alone or in a batch. Rejects with a `SessionAuthorityError`. */
  async ask(outgoing: Outgoing): Promise<ValidationReply> {
    const { call, deadlineMs } = outgoing;
    const nowMs = this.#clock.monotonicMs();
    // A batch does not accept `anyTenant`. With `minRevision`, an authority instance that is behind
    // would delay the other items.
    const isAlone = call.anyTenant !== undefined || call.minRevision !== undefined;
    if (isAlone || nowMs < this.#notBeforeMs) return await this.#validate(outgoing, deadlineMs);
    return await new Promise((resolve, reject) => {
      this.#lanes.add(outgoing.partition, {
        outgoing,
        overdueAtMs: nowMs + deadlineMs * QUEUE_WAIT_FRACTION,
        endsAtMs: nowMs + deadlineMs,
        trace: context.active(),
        resolve,
        reject,
      });
    });
  }

  /** Resolves or rejects every item. The returned promise never rejects. */
  async #send(items: readonly Pending[]): Promise<void> {
    const nowMs = this.#clock.monotonicMs();
    const inTime: Pending[] = [];
    for (const item of items) {
      if (item.endsAtMs > nowMs) inTime.push(item);
      else item.reject(neverSent());
    }
    const isBatch = inTime.length > 1 && nowMs >= this.#notBeforeMs;
    const alone = isBatch ? await this.#sendBatch(inTime) : inTime;
    await Promise.all(alone.map((item) => this.#sendAlone(item).then(item.resolve, item.reject)));
  }

  /**
   * Sends a batch and completes its items, except for the returned ones, which must be retried
   * individually.
   */
  async #sendBatch(items: readonly Pending[]): Promise<readonly Pending[]> {
    let replies: BatchReply | undefined;
    let failure: SessionAuthorityError | undefined;
    try {
      const deadlineMs = Math.min(...items.map((item) => this.#leftMs(item)));
      const calls = items.map(({ outgoing }) => outgoing.call);
      const parents = items.flatMap((item) => activeSpans(item.trace));
      for (const { outgoing } of items) outgoing.onSend();
      replies = await context.with(items[0]?.trace ?? context.active(), () =>
        this.#transport.validateBatch?.(calls, { deadlineMs, parents }),
      );
    } catch (thrown) {
      failure = toSessionAuthorityError(thrown);
      const untilMs = this.#clock.monotonicMs() + pauseMsAfter(failure);
      this.#notBeforeMs = Math.max(this.#notBeforeMs, untilMs);
    }
    const mayRepeat = failure === undefined ? isRepeatedAfter : isSplitAfter;
    const again: Pending[] = [];
    for (const [index, item] of items.entries()) {
      const reply = failure ?? replies?.[index];
      if (reply === undefined) again.push(item);
      else if (!(reply instanceof SessionAuthorityError)) item.resolve(reply);
      else if (mayRepeat(reply) && this.#hasTime(item)) again.push(item);
      else item.reject(reply);
    }
    return again;
  }

  async #sendAlone(item: Pending): Promise<ValidationReply> {
    return await context.with(item.trace, () => this.#validate(item.outgoing, this.#leftMs(item)));
  }

  async #validate({ call, onSend }: Outgoing, deadlineMs: number): Promise<ValidationReply> {
    onSend();
    return await this.#transport.validate(call, { deadlineMs });
  }

  #hasTime(item: Pending): boolean {
    return this.#leftMs(item) > item.outgoing.deadlineMs * REPEAT_PART;
  }

  #leftMs({ endsAtMs }: Pending): number {
    return Math.max(1, endsAtMs - this.#clock.monotonicMs());
  }
}

/**
 * Creates the error for a request whose deadline passed in the queue, as happens if the event loop
 * is blocked.
 */
function neverSent(): SessionAuthorityError {
  const message =
    "Cannot validate the token: the deadline passed while the request was queued in the client";
  return new SessionAuthorityError({ reason: "timeout", applied: "no", message });
}
