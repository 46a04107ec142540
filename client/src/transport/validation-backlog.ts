import type { Span } from "@opentelemetry/api";

import { SessionAuthorityError } from "../base/errors.js";
import { PARTITION_COUNT } from "../base/revision.js";
import type { ValidationReply } from "../base/session.js";
import { withAppliedUnknown } from "./retry.js";
import type { OutgoingValidation } from "./transport.js";

/**
 * The fraction of its deadline that the oldest request of a partition may have waited before the
 * newest requests are sent first.
 */
const LIFO_AFTER_FRACTION = 0.1;

/** Shared, because a stack trace for each expired request would be costly under overload. */
const EXPIRED = new SessionAuthorityError({
  reason: "timeout",
  applied: "no",
  message:
    "Cannot validate the token: the deadline passed while the request was queued in the client",
});

/** A validation that is queued, waiting for a retry or outstanding on a stream. */
export interface PendingItem {
  readonly validation: OutgoingValidation;
  /** The deadline, on the monotonic clock. */
  readonly deadlineAtMs: number;
  /** The caller's span. It is saved because the item is written in another caller's context. */
  readonly parentSpans: readonly Span[] | undefined;
  readonly resolve: (reply: ValidationReply) => void;
  readonly reject: (error: SessionAuthorityError) => void;
  failures: number;
  /** True if a failed attempt may have taken effect (P-87). */
  mayHaveApplied: boolean;
}

/** Returns the error for an item whose deadline passed while it waited to be sent. */
export function expiredInQueue({ mayHaveApplied }: PendingItem): SessionAuthorityError {
  return withAppliedUnknown(EXPIRED, mayHaveApplied);
}

/**
 * The validations that wait for credit, in one queue per partition (P-114).
 *
 * A queue is first in, first out unless congested. Then the newest request goes first: under
 * sustained overload, the oldest would always be sent just before its deadline and answered too
 * late.
 */
export class ValidationBacklog {
  readonly #queues = Array.from({ length: PARTITION_COUNT }, (): PendingItem[] => []);
  #size = 0;
  #lastPartition = 0;

  get size(): number {
    return this.#size;
  }

  add(item: PendingItem): void {
    this.#queues[item.validation.partition]?.push(item);
    this.#size += 1;
  }

  /** Removes the next item of the next partition that `stream` admits; undefined if there is none. */
  take(
    stream: { hasCapacityFor(partition: number): boolean },
    nowMs: number,
  ): PendingItem | undefined {
    for (let tried = 0; tried < PARTITION_COUNT && this.#size > 0; tried += 1) {
      this.#lastPartition = (this.#lastPartition + 1) % PARTITION_COUNT;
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
        oldest.deadlineAtMs - nowMs < oldest.validation.deadlineMs * (1 - LIFO_AFTER_FRACTION);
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
