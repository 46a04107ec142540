import { Node, Yallist } from "yallist";

import type { Clock, Timer } from "../../../base/clock.js";

/*
 * Counts the calls that Redis has not answered yet on one connection.
 *
 * A call is outstanding until its reply was read or its connection is gone. Its caller waits
 * for less: the end of that wait ends none of Redis's work, so it does not end the counting.
 *
 * Redis answers in order. Where one call waits for longer than its caller did, whatever is
 * sent now would wait behind it, and its caller would not know what became of it. So there
 * Redis counts as silent, until that reply is read.
 */

/** The options of the count. */
interface OutstandingOptions {
  readonly clock: Clock;
  /** The longest that a caller waits, in ms. */
  readonly waitMaxMs: number;
}

/** A call that was sent. */
interface SentCall {
  /** The queue in which Redis answers it: of a cluster, each node has its own. */
  readonly queue: number;
  readonly weight: number;
}

/** A call that somebody waits for. */
interface WaitedCall extends SentCall {
  readonly sentAtMs: number;
  /** Ends the wait of its caller. */
  readonly giveUp: (error: Error) => void;
  /** True once nobody waits any more. */
  isLate: boolean;
}

/** The calls that a connection has outstanding. */
export class Outstanding {
  readonly #clock: Clock;
  readonly #waitMaxMs: number;
  /** The number of calls, by queue, for which nobody waits any more. */
  readonly #late = new Map<number, number>();
  /** Those that somebody waits for, in the order in which they were sent. */
  readonly #waited = new Yallist<WaitedCall>();
  /** One timer, for the first of them: a timer for each call costs more than all the rest here. */
  #timer: Timer | undefined;
  #weight = 0;
  #leastWaitMs = Infinity;

  constructor({ clock, waitMaxMs }: OutstandingOptions) {
    this.#clock = clock;
    this.#waitMaxMs = waitMaxMs;
  }

  /** The weight of all calls that are outstanding. */
  get weight(): number {
    return this.#weight;
  }

  /** True if a queue owes an answer for longer than a caller waits. */
  isSilent(queue: number): boolean {
    return this.#late.size > 0 && this.#late.has(queue);
  }

  /** Returns the least time that an answer took since this was asked last, in ms; 0: none came. */
  takeLeastWaitMs(): number {
    const leastMs = this.#leastWaitMs;
    this.#leastWaitMs = Infinity;
    return leastMs === Infinity ? 0 : leastMs;
  }

  /**
   * Counts a call until `reply` settles, and passes it on. Rejects before that where the
   * longest wait is over.
   */
  async watch<Reply>({ queue, weight }: SentCall, reply: Promise<Reply>): Promise<Reply> {
    const sentAtMs = this.#clock.monotonicMs();
    this.#weight += weight;
    return await new Promise((resolve, reject) => {
      const call = new Node<WaitedCall>({ queue, weight, sentAtMs, giveUp: reject, isLate: false });
      this.#waited.pushNode(call);
      this.#arm();
      reply.then(
        (value) => {
          this.#settle(call);
          this.#leastWaitMs = Math.min(this.#leastWaitMs, this.#clock.monotonicMs() - sentAtMs);
          resolve(value);
        },
        (error: unknown) => {
          this.#settle(call);
          reject(
            error instanceof Error
              ? error
              : new Error("A Redis command failed without an error message"),
          );
        },
      );
    });
  }

  #settle(place: Node<WaitedCall>): void {
    const call = place.value;
    this.#weight -= call.weight;
    place.list?.removeNode(place);
    if (call.isLate) this.#countLate(call.queue, -1);
    if (this.#waited.length === 0) {
      this.#timer?.cancel();
      this.#timer = undefined;
    }
  }

  #arm(): void {
    if (this.#timer !== undefined) return;
    const [first] = this.#waited;
    if (first === undefined) return;
    const leftMs = first.sentAtMs + this.#waitMaxMs - this.#clock.monotonicMs();
    this.#timer = this.#clock.setTimer(Math.max(0, leftMs), () => {
      this.#timer = undefined;
      const latestMs = this.#clock.monotonicMs() - this.#waitMaxMs;
      // A late event loop is no silent Redis: what has arrived is read before this runs.
      setImmediate(() => {
        this.#giveUp(latestMs);
        this.#arm();
      });
    });
  }

  /** Ends the wait for the calls that were sent until an instant. */
  #giveUp(latestMs: number): void {
    while (this.#waited.head !== undefined) {
      const call = this.#waited.head.value;
      if (call.sentAtMs > latestMs) return;
      this.#waited.removeNode(this.#waited.head);
      call.isLate = true;
      this.#countLate(call.queue, 1);
      // In the words of the driver, which redis-error.ts and failure-reason.ts know.
      call.giveUp(new Error("Command timed out"));
    }
  }

  #countLate(queue: number, change: number): void {
    const late = (this.#late.get(queue) ?? 0) + change;
    if (late === 0) this.#late.delete(queue);
    else this.#late.set(queue, late);
  }
}
