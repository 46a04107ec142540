import { Yallist } from "yallist";

import type { Clock } from "../base/clock.js";

/*
 * Paces unary calls before they enter grpc-js, and the messages of validation streams, so that a
 * turn of the event loop stays short however many clients deliver work in it. Revocations and Syncs
 * bypass the queue, and need several turns each. Callers take turns, and the time that calls wait
 * here is the budget's main signal.
 */

/** The number of calls that start in one turn of the event loop, which takes about 10 ms. */
const CALLS_PER_TURN = 64;

/** The cost of dropping a call that was cancelled or has waited too long. */
const DROPPED_COST = 0.125;

/** The maximum total cost of the waiting calls. */
const WAITING_MAX = 4096;

/** A call or stream message that has arrived but has not started. */
interface WaitingCall {
  readonly arrivedAtMs: number;
  /** The number of unary calls that it counts as. */
  readonly cost: number;
  /** Starts the call. Returns false if it was dropped instead, because it is too late. */
  start(waitedMs: number): boolean;
  /** Fails the call because the queue is full. */
  refuse(): void;
}

/** A bounded queue of calls that is fair among callers. */
export class CallQueue {
  readonly #clock: Clock;
  /** The waiting calls of each caller that has any. The first caller's turn is next. */
  readonly #waiting = new Map<string, Yallist<WaitingCall>>();
  #size = 0;
  #startedInTurn = 0;
  #isScheduled = false;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** The total cost of the waiting calls. */
  get size(): number {
    return this.#size;
  }

  /** How long the oldest waiting call has waited, in ms. */
  get delayMs(): number {
    const nowMs = this.#clock.monotonicMs();
    let oldestMs = nowMs;
    for (const { head } of this.#waiting.values()) {
      oldestMs = Math.min(oldestMs, head?.value.arrivedAtMs ?? nowMs);
    }
    return nowMs - oldestMs;
  }

  /** Returns true, and counts the call, if a call may start without waiting. */
  tryStart(cost: number): boolean {
    if (this.#size > 0 || this.#startedInTurn >= CALLS_PER_TURN) return false;
    this.#startedInTurn += cost;
    this.#schedule();
    return true;
  }

  /** Queues a call. If the queue is full, the caller with the most calls loses its oldest. */
  add(callerKey: string, call: WaitingCall): void {
    const calls = this.#waiting.get(callerKey) ?? new Yallist();
    calls.push(call);
    this.#waiting.set(callerKey, calls);
    this.#size += call.cost;
    this.#schedule();
    while (this.#size > WAITING_MAX) {
      const longest = [...this.#waiting].reduce((a, b) => (b[1].length > a[1].length ? b : a));
      this.#take(...longest)?.refuse();
    }
  }

  /** Removes a caller's oldest call, and moves the caller behind the others. */
  #take(callerKey: string, calls: Yallist<WaitingCall>): WaitingCall | undefined {
    this.#waiting.delete(callerKey);
    if (calls.length > 1) this.#waiting.set(callerKey, calls);
    const { head } = calls;
    // `shift` leaves the node linked. One dead node in V8's old generation would then keep every
    // later call alive until a full garbage collection.
    if (head !== undefined) calls.removeNode(head);
    this.#size -= head?.value.cost ?? 0;
    return head?.value;
  }

  #schedule(): void {
    if (this.#isScheduled) return;
    this.#isScheduled = true;
    setImmediate(this.#endTurn);
  }

  readonly #endTurn = (): void => {
    const nowMs = this.#clock.monotonicMs();
    // The iteration also visits the entries that `take` appends.
    for (const [callerKey, calls] of this.#waiting) {
      if (this.#startedInTurn >= CALLS_PER_TURN) break;
      const call = this.#take(callerKey, calls);
      const isStarted = call?.start(nowMs - call.arrivedAtMs) === true;
      this.#startedInTurn += isStarted ? call.cost : DROPPED_COST;
    }
    this.#startedInTurn = 0;
    this.#isScheduled = false;
    if (this.#size > 0) this.#schedule();
  };
}
