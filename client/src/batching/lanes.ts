import type { Clock, Timer } from "../base/clock.js";
import { PARTITION_COUNT } from "../base/revision.js";

/**
 * The maximum batch size. It fits one Redis script call, and about 300 kB with the largest
 * sessions.
 */
const ITEMS_MAX = 32;

/** How long an item waits for the lane's call in flight before it is sent anyway, in ms. */
const WAIT_MAX_MS = 5;

/**
 * The number of items in flight at which further items are queued. HTTP/2 queues single calls at
 * the same number, the default of the authority's `streams_per_connection_max`. That many full
 * batches would exceed a caller's in-flight limit, so the authority would reject a burst that it
 * accepts as single calls.
 */
const UNDER_WAY_MAX = 256;

/**
 * The capacity that each lane is guaranteed, so that a stalled partition cannot block the others.
 */
const LANE_SHARE = UNDER_WAY_MAX / PARTITION_COUNT;

/** An item in a lane. */
export interface LaneItem {
  /** The time on the monotonic clock after which the item is sent regardless of capacity. */
  readonly overdueAtMs: number;
}

interface Lane<Item> {
  readonly waiting: Item[];
  /** The number of this lane's items that are in flight. */
  underWay: number;
  timer: Timer | undefined;
}

/** Sends items in one call, and calls `done` once, asynchronously, when all have completed. */
type Send<Item> = (items: readonly Item[], done: () => void) => void;

/**
 * Decides when requests are sent and which share a batch (P-111). Each partition has its own queue,
 * called a lane. The authority responds to a batch only when all its partitions have responded, so
 * in a mixed batch a stalled partition would delay the others.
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
   * Flushes during this turn of the event loop. An idle client flushes in a microtask. A busy one
   * waits for `setImmediate`, to batch the validations of all requests that were read in this turn.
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

  /** Returns how many items the lane may send now; 0 if it is empty. */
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
