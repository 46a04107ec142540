import type { ServerHttp2Session } from "node:http2";

import { type NativeHandle, nativeHandleOf } from "../../transport/internals/node-streams.ts";
import type { CallQueue } from "./call-queue.ts";

/*
 * Serves the calls of one connection in batches while many connections overload the instance.
 *
 * With one call at a time on each of hundreds of connections, every call costs its own socket read
 * and writes, and the throughput falls by a third. So such a connection gets a few more slots, and
 * waits in the call queue in place of its calls. Meanwhile its socket is not read, and the calls
 * collect in the kernel at no cost. They are then read together and answered together.
 *
 * Larger batches mean a longer wait, so the size follows the wait that the connection last had.
 */

/** A connection with more slots is never paused, because its batch would fill a whole turn. */
const SLOTS_MAX = 32;

/** A batch grows beyond the connection's slots up to this size. Larger ones save little more. */
const BATCH_SIZE_MAX = 6;

/** Batching starts at this multiple of `queue_delay_target`. Below it, the CPU is not the limit. */
const WAIT_MIN_FACTOR = 0.5;

/** The time allowed for a call is its timeout, up to this multiple of `queue_delay_target`. */
const TIME_MAX_FACTOR = 20;

/**
 * A batch grows while the wait stays within the first fraction of that time, and shrinks above the
 * second. The gap absorbs a full garbage collection.
 */
const GROW_FRACTION = 0.65;
const SHRINK_FRACTION = 0.85;

/** The state that the connections of an instance share. */
export interface BatchingContext {
  readonly queue: Pick<CallQueue, "add" | "isCrowded">;
  readonly queueDelayTargetMs: number;
}

/** Pauses and resumes the reading of one connection. */
export class BatchedReads {
  /** The number of calls in a batch, or 0 while the connection is not served in batches. */
  size = 0;
  /** The latest wait of the connection or one of its calls in the queue, in ms. */
  waitedMs = 0;
  /** The timeout of the connection's latest call, in ms. */
  timeoutMs = Infinity;
  /** Retained, because a closed session drops its socket, which must still read the peer's FIN. */
  readonly #handle: NativeHandle | undefined;
  readonly #context: BatchingContext;
  /** The number of calls that may skip the queue, because the connection has waited for them. */
  #prepaid = 0;
  #isPaused = false;

  constructor(session: ServerHttp2Session, context: BatchingContext) {
    this.#handle = nativeHandleOf(session.socket);
    this.#context = context;
  }

  /** Returns true, and counts the call, if it belongs to the batch whose turn has come. */
  takePrepaid(): boolean {
    if (this.#prepaid === 0) return false;
    this.#prepaid -= 1;
    return true;
  }

  /**
   * Pauses a connection that has `slots` of its own until its next turn, if batching helps. Call it
   * when a call has ended, so that a lone call never waits for its own request body.
   */
  pause(queueKey: string, slots: number): void {
    if (!this.#isPaused) {
      this.#prepaid = 0;
      this.size = this.#nextSize(slots);
      if (this.size === 0) return;
    }
    // Repeated while paused, because with TLS, Node restarts reading after every write.
    this.#handle?.readStop?.();
    if (this.#isPaused) return;
    this.#isPaused = true;
    this.#context.queue.add(queueKey, {
      cost: this.size,
      start: (waitedMs) => {
        this.waitedMs = waitedMs;
        this.#resume(this.size);
        return true;
      },
      refuse: () => {
        this.#resume(0);
      },
    });
  }

  #resume(prepaid: number): void {
    this.#prepaid = prepaid;
    this.#isPaused = false;
    this.#handle?.readStart?.();
  }

  #nextSize(slots: number): number {
    const { queue, queueDelayTargetMs } = this.#context;
    if (slots > SLOTS_MAX || this.waitedMs <= queueDelayTargetMs * WAIT_MIN_FACTOR) return 0;
    const used = this.waitedMs / Math.min(this.timeoutMs, queueDelayTargetMs * TIME_MAX_FACTOR);
    let size = Math.max(this.size, slots);
    if (used > SHRINK_FRACTION) size = Math.max(size - 1, slots);
    else if ((used * (size + 1)) / size <= GROW_FRACTION && !queue.isCrowded) size += 1;
    return size < 2 ? 0 : Math.max(slots, Math.min(size, BATCH_SIZE_MAX));
  }
}
