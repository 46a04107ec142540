import { randomInt } from "node:crypto";

import { RpcError } from "../wire/status.js";
import { SHEDDING_CLASS_OF } from "./methods.js";
import {
  CALLER_SHARES,
  SHEDDING_CLASSES,
  SHEDDING_SHARES,
  type SheddingClass,
} from "./shedding-order.js";

/*
 * Decides which calls are worked on when there is too much work, and counts those that
 * are.
 *
 * The load is one number, the largest of four shares of what the replica can take: the calls
 * in flight, their weight, the delay of the event loop, and the wait for the store. What the
 * store has to do for this replica is bounded with the weight in flight, because a call that
 * it owes an answer for too long lets no other one be sent to it. Nothing waits in a queue of
 * ours. A call is worked on or it is refused at once, with the time after which to try again,
 * and a refusal costs microseconds.
 *
 * As load rises, classes of calls are refused one after the other, as the table
 * in shedding-order.ts says; as it falls they come back in the reverse order.
 * Only the number of calls ever refuses a revocation or a Sync: they are not what is heavy,
 * and they are what an attacker would like to see refused.
 *
 * A caller whose calls in flight weigh more than its share is refused on its own account,
 * so that one that floods does not bring the load to where others are shed. For
 * Syncs and for revocations its share is larger, but it has one: without it a flood
 * of Syncs would have every other caller shed.
 */

/** The limits that decide about admission, with the defaults and bounds of the configuration. */
export interface OverloadLimits {
  /** The calls that may be worked on at once, and the weight of all of them. */
  readonly callsInFlightMax: number;
  /** The weight of the calls of one caller that may be worked on at once. 0: any. */
  readonly callsPerCallerMax: number;
  /** The time by which the event loop may be late, in ms. 0: by any time. */
  readonly eventLoopDelayMaxMs: number;
  /** The time that the store may take to answer, in ms. */
  readonly storeWaitMaxMs: number;
}

/** The sources of load beside the calls in flight. */
interface LoadSources {
  /** Tells by how much the event loop is late, in ms. */
  readonly delayMs: () => number;
  /** Tells the time that every answer of the store takes at least, in ms. */
  readonly storeWaitMs: () => number;
}

/** The number of calls that were refused. */
interface SheddingCounters {
  /** Calls refused because there was too much work, by method. */
  readonly shed: Map<string, number>;
  /** Calls refused because their caller had too many in flight. */
  callerBusy: number;
}

// Later than the next sample of the event loop; spread, so that the refused do not come back as
// they went.
const RETRY_MS = { min: 250, max: 750 };

// Classes may be shed for what calls cost up to here, which is short of Syncs.
const COST_SHARE_MAX = 0.94;

/** Decides which calls are worked on, and counts those that are. */
export class Overload {
  readonly counters: SheddingCounters = {
    shed: new Map(Object.keys(SHEDDING_CLASS_OF).map((path) => [path.slice(1), 0])),
    callerBusy: 0,
  };
  readonly #limits: OverloadLimits;
  readonly #sources: LoadSources;
  /** The weight in flight of each caller that has any. */
  readonly #callers = new Map<string, number>();
  #inFlight = 0;
  #weight = 0;
  #onIdle: (() => void)[] = [];
  /** The number of classes that are shed, in the order of the table. */
  #level = 0;

  constructor(limits: OverloadLimits, sources: LoadSources) {
    this.#limits = limits;
    this.#sources = sources;
  }

  /** The number of unary calls that are worked on now. */
  get inFlight(): number {
    return this.#inFlight;
  }

  /**
   * The classes that are refused now.
   *
   * @internal A test sees by it that no class stays refused at rest.
   */
  get shedding(): readonly SheddingClass[] {
    return SHEDDING_CLASSES.slice(0, this.#level);
  }

  /** The shares of which the largest is the load, each by its name in the metrics. */
  get shares(): ReadonlyMap<string, number> {
    const { callsInFlightMax } = this.#limits;
    return new Map([
      ["calls", this.#inFlight / callsInFlightMax],
      ["weight", this.#weight / callsInFlightMax],
      ["event_loop", this.#delayShare()],
      ["store", this.#storeShare()],
    ]);
  }

  /**
   * Lets a call in, or throws OVERLOADED or RATE_LIMITED. Every call that is let in has
   * to `leave`, with the same weight.
   */
  enter(path: string, caller: string, weight: number): void {
    this.requireCapacity(path, caller);
    this.#inFlight += 1;
    this.#weight += weight;
    if (this.#limits.callsPerCallerMax > 0) {
      const inFlight = this.#callers.get(caller) ?? 0;
      this.#callers.set(caller, inFlight + this.#weightForCaller(weight));
    }
  }

  /** Throws OVERLOADED or RATE_LIMITED where a call would not be let in now. */
  requireCapacity(path: string, caller: string): void {
    this.update();
    // A method that nobody put into the table is not worth more than a list.
    const sheddingClass = SHEDDING_CLASS_OF[path] ?? "list";
    if (this.#level > 0 && SHEDDING_CLASSES.indexOf(sheddingClass) < this.#level) {
      countOne(this.counters.shed, path.slice(1));
      throw new RpcError(
        "OVERLOADED",
        "The authority instance is overloaded and did not process the call; retry after a delay",
        {
          metadata: { shed: sheddingClass },
          retryAfterMs: retryAfterMs(),
        },
      );
    }
    this.#requireShare(sheddingClass, caller);
  }

  /**
   * Counts a call that is worked on no more. Its answer goes out in the same turn of the
   * event loop.
   */
  leave(caller: string, weight: number): void {
    this.#inFlight -= 1;
    this.#weight -= weight;
    if (this.#inFlight === 0) this.#notifyIdle();
    const left = (this.#callers.get(caller) ?? 0) - this.#weightForCaller(weight);
    if (left > 0) this.#callers.set(caller, left);
    else this.#callers.delete(caller);
    this.update();
  }

  /** Looks at the load again. Called at every call, and while none come by a timer. */
  update(): void {
    const load = this.#load();
    while (load >= (SHEDDING_SHARES[this.#level]?.from ?? Infinity)) this.#level += 1;
    while (this.#level > 0 && load < (SHEDDING_SHARES[this.#level - 1]?.until ?? -Infinity))
      this.#level -= 1;
  }

  /** Resolves when no call is being worked on. */
  async idle(): Promise<void> {
    if (this.#inFlight > 0) {
      await new Promise<void>((resolve) => {
        this.#onIdle.push(resolve);
      });
    }
  }

  #notifyIdle(): void {
    const waiting = this.#onIdle;
    this.#onIdle = [];
    for (const resolve of waiting) resolve();
  }

  /** The share of what the replica can take that is taken. */
  #load(): number {
    const { callsInFlightMax } = this.#limits;
    const cost = Math.max(this.#weight / callsInFlightMax, this.#delayShare(), this.#storeShare());
    return Math.max(this.#inFlight / callsInFlightMax, Math.min(cost, COST_SHARE_MAX));
  }

  #delayShare(): number {
    const { eventLoopDelayMaxMs } = this.#limits;
    return eventLoopDelayMaxMs === 0 ? 0 : this.#sources.delayMs() / eventLoopDelayMaxMs;
  }

  #storeShare(): number {
    return this.#sources.storeWaitMs() / this.#limits.storeWaitMaxMs;
  }

  #requireShare(sheddingClass: SheddingClass, caller: string): void {
    const { callsPerCallerMax } = this.#limits;
    if (callsPerCallerMax === 0) {
      return;
    }
    const bound = callsPerCallerMax * CALLER_SHARES[sheddingClass];
    // Looked at before the call is added: the heaviest one is let in where there is no other.
    if ((this.#callers.get(caller) ?? 0) >= bound) {
      this.counters.callerBusy += 1;
      throw new RpcError(
        "RATE_LIMITED",
        `Too many calls in flight from this caller: their total weight has reached ${bound}, ` +
          "the limit derived from calls_per_caller_max; retry after a delay",
        {
          metadata: { limit: "calls_per_caller_max", bound: String(bound) },
          retryAfterMs: retryAfterMs(),
        },
      );
    }
  }

  /** The weight of a call for its caller: no single one takes the room of a Sync or a revocation. */
  #weightForCaller(weight: number): number {
    return Math.min(weight, this.#limits.callsPerCallerMax);
  }
}

function countOne(counts: Map<string, number>, name: string): void {
  counts.set(name, (counts.get(name) ?? 0) + 1);
}

function retryAfterMs(): number {
  return randomInt(RETRY_MS.min, RETRY_MS.max);
}
