import { Node, Yallist } from "yallist";

import type { Clock, Timer } from "../../../base/clock.ts";

/*
 * Tracks the calls on one connection to which Redis has not replied yet.
 *
 * A call is outstanding until its reply arrives or the connection closes. Its caller may time out
 * earlier, but Redis still has to do the work, so the call keeps counting.
 *
 * Redis replies in order. Once a call has timed out, any new call would queue behind it and
 * probably time out too, with an unknown outcome. Redis therefore counts as "silent" until the
 * overdue reply arrives, and new calls are rejected without being sent.
 */

interface PendingCallsOptions {
  readonly clock: Clock;
  /** The timeout for callers, in ms. */
  readonly waitMaxMs: number;
}

interface SentCall {
  /**
   * Identifies the ordered queue of replies that the call is in. Cluster nodes reply independently
   * of each other.
   */
  readonly queue: number;
  readonly weight: number;
}

/** A sent call, with the state of its caller's timeout. */
interface TimedCall extends SentCall {
  readonly sentAtMs: number;
  /** Rejects the caller's promise. */
  readonly giveUp: (error: Error) => void;
  /** True once the caller has timed out. */
  isLate: boolean;
}

/** Counts the outstanding calls of one connection and enforces their timeout. */
export class PendingCalls {
  readonly #clock: Clock;
  readonly #waitMaxMs: number;
  /** The number of calls per queue that have timed out and still have no reply. */
  readonly #overdueByQueue = new Map<number, number>();
  /** The calls that have not timed out, in the order in which they were sent. */
  readonly #awaitedCalls = new Yallist<TimedCall>();
  /**
   * A single timer for the oldest call. A timer per call would cost more than the rest of this
   * class.
   */
  #timer: Timer | undefined;
  #weight = 0;
  #minLatencyMs = Infinity;

  constructor({ clock, waitMaxMs }: PendingCallsOptions) {
    this.#clock = clock;
    this.#waitMaxMs = waitMaxMs;
  }

  /** The total weight of the outstanding calls. A call weighs 1 per session that it handles. */
  get weight(): number {
    return this.#weight;
  }

  /** True if a call in this queue has timed out and its reply has still not arrived. */
  hasOverdueReply(queue: number): boolean {
    return this.#overdueByQueue.size > 0 && this.#overdueByQueue.has(queue);
  }

  /**
   * Returns the lowest reply latency since the previous call of this method, in ms, or 0 if no
   * reply arrived.
   */
  takeMinLatencyMs(): number {
    const minMs = this.#minLatencyMs;
    this.#minLatencyMs = Infinity;
    return minMs === Infinity ? 0 : minMs;
  }

  /**
   * Counts a call until `reply` settles, and returns that reply. Rejects earlier if `waitMaxMs`
   * passes first.
   */
  track<Reply>({ queue, weight }: SentCall, reply: Promise<Reply>): Promise<Reply> {
    const sentAtMs = this.#clock.monotonicMs();
    this.#weight += weight;
    return new Promise((resolve, reject) => {
      const call = new Node<TimedCall>({ queue, weight, sentAtMs, giveUp: reject, isLate: false });
      this.#awaitedCalls.pushNode(call);
      this.#arm();
      reply.then(
        (value) => {
          this.#complete(call);
          this.#minLatencyMs = Math.min(this.#minLatencyMs, this.#clock.monotonicMs() - sentAtMs);
          resolve(value);
        },
        (error: unknown) => {
          this.#complete(call);
          reject(
            error instanceof Error
              ? error
              : new Error("A Redis command failed without an error message"),
          );
        },
      );
    });
  }

  #complete(node: Node<TimedCall>): void {
    const call = node.value;
    this.#weight -= call.weight;
    node.list?.removeNode(node);
    if (call.isLate) this.#countLate(call.queue, -1);
    if (this.#awaitedCalls.length === 0) {
      this.#timer?.cancel();
      this.#timer = undefined;
    }
  }

  #arm(): void {
    if (this.#timer !== undefined) return;
    const [first] = this.#awaitedCalls;
    if (first === undefined) return;
    const leftMs = first.sentAtMs + this.#waitMaxMs - this.#clock.monotonicMs();
    this.#timer = this.#clock.setTimer(Math.max(0, leftMs), () => {
      this.#timer = undefined;
      const latestMs = this.#clock.monotonicMs() - this.#waitMaxMs;
      // The timer may have fired because this process was stalled. setImmediate lets replies that
      // have already arrived be read first.
      setImmediate(() => {
        this.#giveUp(latestMs);
        this.#arm();
      });
    });
  }

  /** Times out the calls that were sent at or before `latestMs`. */
  #giveUp(latestMs: number): void {
    while (this.#awaitedCalls.head !== undefined) {
      const call = this.#awaitedCalls.head.value;
      if (call.sentAtMs > latestMs) return;
      this.#awaitedCalls.removeNode(this.#awaitedCalls.head);
      call.isLate = true;
      this.#countLate(call.queue, 1);
      // Use the driver's own timeout message, which redis-error.ts and failure-reason.ts recognize.
      call.giveUp(new Error("Command timed out"));
    }
  }

  #countLate(queue: number, change: number): void {
    const late = (this.#overdueByQueue.get(queue) ?? 0) + change;
    if (late === 0) this.#overdueByQueue.delete(queue);
    else this.#overdueByQueue.set(queue, late);
  }
}
