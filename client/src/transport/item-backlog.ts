import type { Span } from "@opentelemetry/api";

import { SessionAuthorityError } from "../base/errors.ts";
import { PARTITION_COUNT } from "../base/revision.ts";
import { withAppliedUnknown } from "./retry.ts";
import type { CallOptions } from "./transport.ts";

/** Stands for the partition of a request that has no session id, such as a login. */
export const UNKNOWN_PARTITION = PARTITION_COUNT;
export const QUEUE_COUNT = PARTITION_COUNT + 1;

/**
 * The fraction of its deadline that the oldest request of a partition may have waited before the
 * newest requests are sent first.
 */
const LIFO_AFTER_FRACTION = 0.1;

/** A unary method whose calls a stream carries. */
export interface ItemMethod {
  readonly name: string;
  /** The number of the field that holds an item's request, and its response. */
  readonly field: number;
  /** Shared, because a stack trace for each expired request would be costly under overload. */
  readonly expired: SessionAuthorityError;
}

export function itemMethod(name: string, field: number): ItemMethod {
  const message = `${name} failed: the deadline passed while the request was queued in the client`;
  const expired = new SessionAuthorityError({ reason: "timeout", applied: "no", message });
  return { name, field, expired };
}

/** A call to send as an item of a stream. */
export interface OutgoingItem<Reply = unknown> {
  readonly method: ItemMethod;
  /** The encoded request. Every attempt sends these bytes, and so the same request id. */
  readonly request: Uint8Array;
  readonly partition: number;
  /** The time from now until it fails with `timeout`, in ms, including queueing and retries. */
  readonly deadlineMs: number;
  /** True if the authority will delay the result on purpose, while a revocation spreads. */
  readonly isLongRunning?: boolean;
  /** Decodes the response. Throws if it is unusable. */
  read(response: Uint8Array): Reply;
  /** Makes one attempt with a unary call. */
  callUnary(options: CallOptions): Promise<Reply>;
  /** These three are described at `OutgoingValidation`. */
  isNeeded?(): boolean;
  onSend?(): void;
  onLate?(reply: Reply): void;
}

/** An item that is queued, waiting for a retry or outstanding on a stream. */
export interface PendingItem<Reply = unknown> {
  readonly outgoing: OutgoingItem<Reply>;
  /** The deadline, on the monotonic clock. */
  readonly deadlineAtMs: number;
  /** The caller's span. It is saved because the item is written in another caller's context. */
  readonly parentSpans: readonly Span[] | undefined;
  resolve(reply: Reply): void;
  readonly reject: (error: SessionAuthorityError) => void;
  failures: number;
  /** True if a failed attempt may have taken effect (P-87). */
  mayHaveApplied: boolean;
}

/** Returns the error for an item whose deadline passed while it waited to be sent. */
export function expiredInQueue({ outgoing, mayHaveApplied }: PendingItem): SessionAuthorityError {
  return withAppliedUnknown(outgoing.method.expired, mayHaveApplied);
}

/**
 * The items that wait for credit, in one queue per partition (P-114).
 *
 * A queue is first in, first out unless congested. Then the newest request goes first: under
 * sustained overload, the oldest would always be sent just before its deadline and answered too
 * late.
 */
export class ItemBacklog {
  readonly #queues = Array.from({ length: QUEUE_COUNT }, (): PendingItem[] => []);
  #size = 0;
  #lastPartition = 0;

  get size(): number {
    return this.#size;
  }

  add(item: PendingItem): void {
    this.#queues[item.outgoing.partition]?.push(item);
    this.#size += 1;
  }

  /** Removes the next item of the next partition that `stream` admits; undefined if there is none. */
  take(
    stream: { hasCapacityFor(partition: number): boolean },
    nowMs: number,
  ): PendingItem | undefined {
    for (let tried = 0; tried < QUEUE_COUNT && this.#size > 0; tried += 1) {
      this.#lastPartition = (this.#lastPartition + 1) % QUEUE_COUNT;
      const queue = this.#queues[this.#lastPartition];
      const oldest = queue?.[0];
      if (
        queue === undefined ||
        oldest === undefined ||
        !stream.hasCapacityFor(this.#lastPartition)
      )
        continue;
      this.#size -= 1;
      const isCongested =
        oldest.deadlineAtMs - nowMs < oldest.outgoing.deadlineMs * (1 - LIFO_AFTER_FRACTION);
      return isCongested ? queue.pop() : queue.shift();
    }
    return undefined;
  }

  /** Removes and returns the items whose deadline is at or before `untilMs`. */
  removeDue(untilMs: number): PendingItem[] {
    const due: PendingItem[] = [];
    for (const queue of this.#queues) {
      let retainedCount = 0;
      for (const item of queue) {
        if (item.deadlineAtMs <= untilMs) due.push(item);
        else queue[retainedCount++] = item;
      }
      queue.length = retainedCount;
    }
    this.#size -= due.length;
    return due;
  }

  /** Returns the earliest deadline; infinity if the backlog is empty. */
  nextDeadlineMs(): number {
    let nextMs = Infinity;
    for (const queue of this.#queues) {
      for (const { deadlineAtMs } of queue) nextMs = Math.min(nextMs, deadlineAtMs);
    }
    return nextMs;
  }
}
