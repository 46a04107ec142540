import { Yallist } from "yallist";

import type { Clock } from "../../base/clock.ts";

/*
 * Paces unary calls before they enter grpc-js, and the messages of item streams, so that a
 * turn of the event loop stays short however many clients deliver work in it. Revocations and renewals
 * bypass it, and need several turns each. Callers take turns, and the time that calls wait
 * here is the budget's main signal.
 */

/** The number of calls that start in one turn of the event loop, which takes about 10 ms. */
const CALLS_PER_TURN = 64;

/** The cost of dropping a call that was cancelled or has waited too long. */
const DROPPED_COST = 0.125;

/** The maximum total cost of the waiting calls. */
const WAITING_MAX = 4096;

/** A call, a stream message or a paused connection that waits for its turn. */
interface WaitingCall {
  /** The number of unary calls that it counts as. */
  readonly cost: number;
  /** Starts the call. Returns false if it was dropped instead, because it is too late. */
  start(waitedMs: number): boolean;
  /** Fails the call because the queue is full. */
  refuse(): void;
}

interface Entry {
  readonly call: WaitingCall;
  readonly arrivedAtMs: number;
}

/** The waiting calls of one caller, oldest first. */
interface CallerQueue {
  readonly calls: Yallist<Entry>;
  /** The number of turns that the caller passes, because its last entry counted as several. */
  debt: number;
}

/** A bounded queue of calls that is fair among callers. */
export class CallQueue {
  readonly #clock: Clock;
  /** The waiting calls of each caller that has any. The first caller's turn is next. */
  readonly #waiting = new Map<string, CallerQueue>();
  readonly #prepaid: (() => void)[] = [];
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

  /** True if the queue is three quarters full. */
  get isCrowded(): boolean {
    return this.#size > WAITING_MAX * 0.75;
  }

  /** How long the oldest waiting call has waited, in ms. */
  get delayMs(): number {
    const nowMs = this.#clock.monotonicMs();
    let oldestMs = nowMs;
    for (const { calls } of this.#waiting.values()) {
      oldestMs = Math.min(oldestMs, calls.head?.value.arrivedAtMs ?? nowMs);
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

  /**
   * Starts a call for which its connection has already waited. It starts at the end of this turn,
   * because calls run a seventh faster in one sequence than between the reads of sockets.
   */
  addPrepaid(start: () => void): void {
    this.#prepaid.push(start);
    this.#schedule();
  }

  /** Queues a call. If the queue is full, the caller with the most calls loses its oldest. */
  add(callerKey: string, call: WaitingCall): void {
    const callerQueue = this.#waiting.get(callerKey) ?? { calls: new Yallist(), debt: 0 };
    callerQueue.calls.push({ call, arrivedAtMs: this.#clock.monotonicMs() });
    this.#waiting.set(callerKey, callerQueue);
    this.#size += call.cost;
    this.#schedule();
    while (this.#size > WAITING_MAX) {
      const longest = [...this.#waiting].reduce((a, b) =>
        b[1].calls.length > a[1].calls.length ? b : a,
      );
      this.#take(...longest)?.call.refuse();
    }
  }

  /** Removes a caller's oldest call. */
  #take(callerKey: string, { calls }: CallerQueue): Entry | undefined {
    const { head } = calls;
    // `shift` leaves the node linked. One dead node in V8's old generation would then keep every
    // later call alive until a full garbage collection.
    if (head !== undefined) calls.removeNode(head);
    if (calls.length === 0) this.#waiting.delete(callerKey);
    this.#size -= head?.value.call.cost ?? 0;
    return head?.value;
  }

  #schedule(): void {
    if (this.#isScheduled) return;
    this.#isScheduled = true;
    setImmediate(this.#endTurn);
  }

  readonly #endTurn = (): void => {
    for (const start of this.#prepaid.splice(0)) start();
    const nowMs = this.#clock.monotonicMs();
    // Each caller moves behind the others, where the iteration visits it again.
    for (const [callerKey, callerQueue] of this.#waiting) {
      if (this.#startedInTurn >= CALLS_PER_TURN) break;
      this.#waiting.delete(callerKey);
      this.#waiting.set(callerKey, callerQueue);
      callerQueue.debt -= 1;
      const entry = callerQueue.debt > 0 ? undefined : this.#take(callerKey, callerQueue);
      if (entry === undefined) continue;
      callerQueue.debt = entry.call.start(nowMs - entry.arrivedAtMs)
        ? entry.call.cost
        : DROPPED_COST;
      this.#startedInTurn += callerQueue.debt;
    }
    this.#startedInTurn = 0;
    this.#isScheduled = false;
    if (this.#size > 0) this.#schedule();
  };
}
