import { context, type Context } from "@opentelemetry/api";

import type { Clock } from "../base/clock.js";
import { SessionAuthorityError, toSessionAuthorityError } from "../base/errors.js";
import type { ValidationReply } from "../base/session.js";
import { activeSpans } from "../tracing/spans.js";
import type { BatchReply, ValidateCall, Transport } from "../transport/transport.js";
import { isRepeatedAfter, isSplitAfter, pauseMsAfter } from "./batch-failure.js";
import { Lanes, type LaneItem } from "./lanes.js";

/** The part of its deadline that a request waits for room. Then the authority's limits decide. */
const QUEUE_WAIT_FRACTION = 0.25;

/** The part of its deadline that a request needs to be asked again. With less it only adds load. */
const REPEAT_PART = 0.1;

/** A request to send. */
interface Outgoing {
  readonly call: ValidateCall;
  readonly partition: number;
  /** The time from now until it fails with `timeout`, in ms, waiting and repeats included. */
  readonly deadlineMs: number;
  /** Called right before each handover to the transport. The reply is to the last one (P-112). */
  readonly onSend: () => void;
}

/** A request in a lane or under way. */
interface Pending extends LaneItem {
  readonly outgoing: Outgoing;
  /** Its deadline, on the monotonic clock. */
  readonly endsAtMs: number;
  /** The trace of its caller. A lane is flushed in that of another request. */
  readonly trace: Context;
  readonly resolve: (reply: ValidationReply) => void;
  readonly reject: (error: unknown) => void;
}

/** Sends the requests about tokens: concurrent ones as batches, where that is possible. */
export class Batcher {
  readonly #transport: Pick<Transport, "validate" | "validateBatch">;
  readonly #clock: Clock;
  readonly #lanes: Lanes<Pending>;
  /** The time on the monotonic clock before which every request goes alone. */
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

  /** Asks one request. Rejects with a `SessionAuthorityError`. */
  async ask(outgoing: Outgoing): Promise<ValidationReply> {
    const { call, deadlineMs } = outgoing;
    const nowMs = this.#clock.monotonicMs();
    // A batch refuses the first. With the second, a replica that is behind delays the other items.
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

  /** Settles every item. Never rejects. */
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

  /** Settles the items of a batch, but for those that it returns: they are to be asked alone. */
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

/** The failure of a request whose deadline passed in its lane, behind a blocked event loop. */
function neverSent(): SessionAuthorityError {
  const message =
    "Cannot validate the token: the deadline passed while the request was queued in the client";
  return new SessionAuthorityError({ reason: "timeout", applied: "no", message });
}
