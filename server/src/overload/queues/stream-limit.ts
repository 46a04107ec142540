import type { ServerHttp2Session } from "node:http2";

import { BatchedReads, type BatchingContext } from "./batched-reads.ts";
import type { Consumer } from "./concurrency-budget.ts";
import { RefusedStreams } from "./refused-streams.ts";

/*
 * Tells a client its part of the budget through HTTP/2's SETTINGS_MAX_CONCURRENT_STREAMS. Every
 * gRPC client then holds further calls back until one of its calls has ended.
 *
 * HTTP/2 refuses the streams that are still in transit when the limit drops below the number that
 * are open. So the limit is normally lowered only at a moment when the client has used it up, and
 * therefore has nothing in transit. In a flood it is lowered earlier, but only as far as the
 * connection can afford the refusals (refused-streams.ts).
 */

/**
 * How a call counts towards its connection's limit:
 *
 * - `budgeted`: a unary call that takes a slot of the budget.
 * - `priority`: a unary call that must get through under overload. It takes no slot.
 * - `long-lived`: a streaming call. The limit always leaves one slot beside all of these.
 */
export type CallKind = "budgeted" | "priority" | "long-lived";

/** This many calls can end together, so a client with waiting calls can have as many slots free. */
const FEW_SLOTS = 16;

/** The stream limit of one connection. */
export class StreamLimit implements Consumer {
  callerKey = "";
  /** When the client last cancelled a call while the connection was full. */
  cancelledAtMs = -Infinity;
  /** The number of calls that are still to be refused because of those cancellations. */
  refusalsLeft = 0;
  readonly open: Record<CallKind, number> = { budgeted: 0, priority: 0, "long-lived": 0 };
  /** The kinds of calls that the connection has carried. */
  readonly carried = { budgeted: false, others: false };
  readonly reads: BatchedReads;
  readonly #session: ServerHttp2Session;
  readonly #refused: RefusedStreams;
  readonly #max: number;
  #advertised: number;

  /** `max` is `streams_per_connection_max`, which the connection's first SETTINGS frame had. */
  constructor(session: ServerHttp2Session, max: number, batching: BatchingContext) {
    this.reads = new BatchedReads(session, batching);
    this.#session = session;
    this.#refused = new RefusedStreams(session);
    this.#max = max;
    this.#advertised = max;
  }

  get outstanding(): number {
    return Math.max(this.open.budgeted, this.reads.size);
  }

  /**
   * The key under which the connection takes turns in the call queue. Connections that may be
   * paused wait long, so they queue apart from the same caller's item streams and SDK calls.
   */
  get queueKey(): string {
    return this.carried.others ? this.callerKey : `${this.callerKey}\0unary`;
  }

  /** True if the client has as many calls open as it may. */
  get isFull(): boolean {
    return this.open.budgeted + this.open.priority + this.open["long-lived"] >= this.#advertised;
  }

  /** False if so many streams are free that no calls can be waiting in the client. */
  get isBusy(): boolean {
    return this.#advertised - this.open.budgeted <= Math.max(FEW_SLOTS, this.#advertised / 2);
  }

  /** True if the limit may still have to be raised, even if no further call arrives. */
  get isLowered(): boolean {
    const isLow = this.#advertised < this.#max || this.#advertised <= this.open["long-lived"];
    return isLow && !this.#session.destroyed;
  }

  /** Advertises the limit that allows `slots` budgeted calls. It is lowered only if `mayLower`. */
  advertise(slots: number, mayLower: boolean): void {
    const { priority, "long-lived": longLived } = this.open;
    const targetLimit = Math.max(longLived + 1, Math.min(this.#max, longLived + priority + slots));
    // Each slot that is taken away can refuse one stream in transit.
    const limit = this.isFull
      ? targetLimit
      : Math.max(targetLimit, this.#advertised - this.#refused.remainingAllowance);
    if (limit === this.#advertised || (limit < this.#advertised && !mayLower)) return;
    // Node destroys a connection that has ten unacknowledged SETTINGS frames.
    if (!this.#session.pendingSettingsAck) this.#send(limit);
  }

  /** Lowers the limit of an idle connection, if it is higher than `slots`. */
  lower(slots: number): void {
    this.advertise(Math.min(slots, this.#advertised), true);
  }

  /** Restores the full limit at once, even for calls that have already arrived. */
  restore(): void {
    if (this.#advertised < this.#max) this.#send(this.#max);
  }

  #send(limit: number): void {
    if (this.#session.destroyed) return;
    if (limit < this.#advertised) this.#refused.expect();
    this.#advertised = limit;
    this.#session.settings({ maxConcurrentStreams: limit });
  }
}
