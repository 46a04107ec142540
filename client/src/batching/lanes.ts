import type { Clock, Timer } from "../base/clock.js";
import { PARTITION_COUNT } from "../base/revision.js";

/** The items of a batch: one script of the store, and some 300 kB of the largest sessions. */
const ITEMS_MAX = 32;

/** The longest wait for the answer to another call of the lane, in ms. */
const WAIT_MAX_MS = 5;

/**
 * The items under way from which more wait for room. HTTP/2 holds single calls back at this
 * number, the authority's default of `streams_per_connection_max`. As many batches would weigh
 * more than a caller may have in flight, and a burst that passes one by one would be refused.
 */
const UNDER_WAY_MAX = 256;

/** The room that a lane has whatever the others hold, so that a frozen one stops no other. */
const LANE_SHARE = UNDER_WAY_MAX / PARTITION_COUNT;

/** An item in a lane. */
export interface LaneItem {
  /** The time on the monotonic clock from which it is sent even without room. */
  readonly overdueAtMs: number;
}

interface Lane<Item> {
  readonly waiting: Item[];
  /** The number of items that were sent and are not done. */
  underWay: number;
  timer: Timer | undefined;
}

/** Sends items in one call, and calls `done` once, later, when all are answered or have failed. */
type Send<Item> = (items: readonly Item[], done: () => void) => void;

/**
 * Decides when requests are sent, and which go together (P-111). Each partition has a lane: the
 * authority answers a batch when all its partitions have, so a frozen one would delay the others.
 */
export class Lanes<Item extends LaneItem> {
  readonly #clock: Clock;
  readonly #send: Send<Item>;
  readonly #lanes: Lane<Item>[] = [];
  #underWay = 0;

  constructor(clock: Clock, send: Send<Item>) {
    this.#clock = clock;
    this.#send = send;
  }

  add(partition: number, item: Item): void {
    const lane = (this.#lanes[partition] ??= { waiting: [], underWay: 0, timer: undefined });
    const count = lane.waiting.push(item);
    if (count === (lane.underWay === 0 ? 1 : ITEMS_MAX)) this.#flushSoon(lane);
    else if (lane.underWay > 0) this.#flushLater(lane);
  }

  #flush(lane: Lane<Item>): void {
    lane.timer?.cancel();
    lane.timer = undefined;
    for (let free = this.#freeSlots(lane); free > 0; free = this.#freeSlots(lane)) {
      const items = lane.waiting.splice(0, Math.min(free, ITEMS_MAX));
      this.#count(lane, items.length);
      this.#send(items, () => {
        this.#count(lane, -items.length);
        if (lane.waiting.length > 0) this.#flushSoon(lane);
      });
    }
    if (lane.waiting.length > 0) this.#flushLater(lane);
  }

  /**
   * Flushes in this turn of the event loop. A client at rest does so as soon as the running code
   * returns; a busy one at the turn's end, with the requests of all requests that the turn read.
   */
  #flushSoon(lane: Lane<Item>): void {
    const defer = this.#underWay === 0 ? queueMicrotask : setImmediate;
    defer(() => {
      this.#flush(lane);
    });
  }

  #flushLater(lane: Lane<Item>): void {
    lane.timer ??= this.#clock.setTimer(WAIT_MAX_MS, () => {
      this.#flush(lane);
    });
  }

  /** Returns the number of items that may be sent now; none if none waits. */
  #freeSlots({ waiting: [first], underWay }: Lane<Item>): number {
    if (first === undefined) return 0;
    if (this.#clock.monotonicMs() >= first.overdueAtMs) return ITEMS_MAX;
    return Math.max(LANE_SHARE - underWay, UNDER_WAY_MAX - this.#underWay);
  }

  #count(lane: Lane<Item>, items: number): void {
    lane.underWay += items;
    this.#underWay += items;
  }
}
