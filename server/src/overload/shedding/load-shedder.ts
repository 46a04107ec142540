import { randomInt } from "node:crypto";

import { SHEDDING_CLASS_OF, type SheddingClass } from "../../calls/method-table.ts";
import { RpcError } from "../../calls/status.ts";
import { routineShare } from "../../store/memory-order.ts";
import { CALLER_LIMIT_FACTORS, SHEDDING_CLASSES, SHEDDING_THRESHOLDS } from "./shedding-order.ts";

/*
 * Sheds calls under overload and counts the calls in flight.
 *
 * The load is the highest of four ratios, each relative to its limit: calls in flight, their total
 * weight, event loop delay and store latency. The weight limit also bounds the work queued in the
 * store, which matters because one overdue store reply blocks all further store calls. Each call is
 * either processed or rejected at once with a retry delay. A rejection costs about as much as a
 * validation, so this is the last resort for load that backpressure cannot hold back.
 *
 * As the load rises, classes of calls are shed in the order given in shedding-order.ts, and as it
 * falls they return in reverse order. Revocations and Syncs are shed only because of the number of
 * calls, never because of the other three ratios. They are cheap, and an attacker would benefit
 * from having them rejected.
 *
 * A caller whose calls in flight exceed its own weight limit is rejected individually, so that its
 * flood does not cause other callers to be shed. That limit is higher for Syncs and revocations,
 * but it still applies, because a flood of Syncs could otherwise shed every other caller.
 */

/** The load limits. The configuration defines their defaults and ranges. */
export interface SheddingLimits {
  /** The limit on both the number of calls in flight and their total weight. */
  readonly callsInFlightMax: number;
  /** The limit on the total weight of one caller's calls in flight, or 0 for no limit. */
  readonly callsPerCallerMax: number;
  /** The maximum event loop delay in ms, or 0 for no limit. */
  readonly eventLoopDelayMaxMs: number;
  /** The maximum response time of the store, in ms. */
  readonly storeWaitMaxMs: number;
}

/** The load signals other than the calls in flight. */
interface LoadSources {
  /** Returns the event loop delay, in ms. */
  readonly delayMs: () => number;
  /** Returns the store's lowest recent response time, in ms. */
  readonly storeWaitMs: () => number;
}

/** The number of calls that were refused. */
interface SheddingCounters {
  /** Calls rejected because of overload, by method. */
  readonly shed: Map<string, number>;
  /** Calls refused because their caller had too many in flight. */
  callerBusy: number;
}

// The retry delay is longer than the event loop's sampling interval. It is randomized so that
// rejected clients do not all retry at once.
const RETRY_MS = { min: 250, max: 750 };

// Creating and encoding an error is a large part of the cost of a refusal. So each class reuses this many
// errors in turn, which differ in their retry delay.
const RETRY_DELAYS = 16;
const OVERLOADED: Partial<Record<SheddingClass, RpcError[]>> = {};

// Caps the load from weight and delays just below the threshold at which Syncs are shed.
const COST_RATIO_MAX = 0.94;

/** Admits or sheds unary calls according to the load, and counts the calls in flight. */
export class LoadShedder {
  readonly counters: SheddingCounters = {
    shed: new Map(Object.keys(SHEDDING_CLASS_OF).map((path) => [path.slice(1), 0])),
    callerBusy: 0,
  };
  readonly #limits: SheddingLimits;
  readonly #sources: LoadSources;
  /** The total weight in flight per caller. Idle callers have no entry. */
  readonly #callers = new Map<string, number>();
  #inFlight = 0;
  #weight = 0;
  #shedCount = 0;
  #onIdle: (() => void)[] = [];
  /** How many of the leading `SHEDDING_CLASSES` are currently shed. */
  #level = 0;

  constructor(limits: SheddingLimits, sources: LoadSources) {
    this.#limits = limits;
    this.#sources = sources;
  }

  /** The number of unary calls in flight. */
  get inFlight(): number {
    return this.#inFlight;
  }

  /**
   * The classes that are currently shed.
   *
   * @internal Tests use it to check that shedding stops when the load ends.
   */
  get shedding(): readonly SheddingClass[] {
    return SHEDDING_CLASSES.slice(0, this.#level);
  }

  /** The four load ratios, keyed by their metric label. The highest one is the load. */
  get loadRatios(): ReadonlyMap<string, number> {
    const { callsInFlightMax } = this.#limits;
    return new Map([
      ["calls", this.#inFlight / callsInFlightMax],
      ["weight", this.#weight / callsInFlightMax],
      ["event_loop", this.#eventLoopRatio()],
      ["store", this.#storeRatio()],
    ]);
  }

  /**
   * Admits a call, or throws OVERLOADED or RATE_LIMITED. Every admitted call must later call
   * `leave` with the same weight.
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

  /**
   * Throws OVERLOADED or RATE_LIMITED if there is currently no capacity for the call. A routine call
   * gives way to the logins in its class.
   */
  requireCapacity(path: string, caller: string, isRoutine = false): void {
    this.update();
    const sheddingClass = classOf(path);
    if (this.#level > 0 && (isRoutine || SHEDDING_CLASSES.indexOf(sheddingClass) < this.#level)) {
      throw this.shed(path);
    }
    this.#requireCallerCapacity(sheddingClass, caller, isRoutine);
  }

  /** Counts a call as shed and returns its OVERLOADED error. */
  shed(path: string): RpcError {
    countOne(this.counters.shed, path.slice(1));
    const sheddingClass = classOf(path);
    this.#shedCount = (this.#shedCount + 1) % RETRY_DELAYS;
    const errors = (OVERLOADED[sheddingClass] ??= []);
    return (errors[this.#shedCount] ??= new RpcError(
      "OVERLOADED",
      "The authority instance is overloaded and did not process the call; retry after a delay",
      { metadata: { shed: sheddingClass }, retryAfterMs: retryAfterMs() },
    ));
  }

  /**
   * Stops counting a call as in flight. Its response is sent in the same turn of the event loop.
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

  /** Recomputes which classes are shed. It runs on every call and also on a timer. */
  update(): void {
    const load = this.#load();
    while (load >= (SHEDDING_THRESHOLDS[this.#level]?.from ?? Infinity)) this.#level += 1;
    while (this.#level > 0 && load < (SHEDDING_THRESHOLDS[this.#level - 1]?.until ?? -Infinity))
      this.#level -= 1;
  }

  /** Resolves when no call is in flight. */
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

  /** Returns the fraction of this authority instance's capacity that is in use. */
  #load(): number {
    const { callsInFlightMax } = this.#limits;
    const cost = Math.max(
      this.#weight / callsInFlightMax,
      this.#eventLoopRatio(),
      this.#storeRatio(),
    );
    return Math.max(this.#inFlight / callsInFlightMax, Math.min(cost, COST_RATIO_MAX));
  }

  #eventLoopRatio(): number {
    const { eventLoopDelayMaxMs } = this.#limits;
    return eventLoopDelayMaxMs === 0 ? 0 : this.#sources.delayMs() / eventLoopDelayMaxMs;
  }

  #storeRatio(): number {
    return this.#sources.storeWaitMs() / this.#limits.storeWaitMaxMs;
  }

  #requireCallerCapacity(sheddingClass: SheddingClass, caller: string, isRoutine: boolean): void {
    const { callsPerCallerMax } = this.#limits;
    if (callsPerCallerMax === 0) {
      return;
    }
    const bound = callsPerCallerMax * CALLER_LIMIT_FACTORS[sheddingClass];
    // Checked before the call's weight is added, so that even the heaviest call can run alone.
    if ((this.#callers.get(caller) ?? 0) >= (isRoutine ? routineShare(bound) : bound)) {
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

  /**
   * Caps a call's weight, so that it cannot use the capacity reserved for Syncs and revocations.
   */
  #weightForCaller(weight: number): number {
    return Math.min(weight, this.#limits.callsPerCallerMax);
  }
}

/** The revocation log's streams count as Syncs. Any other unlisted method has the lowest priority. */
function classOf(path: string): SheddingClass {
  return (
    SHEDDING_CLASS_OF[path] ??
    (path.startsWith("/coatcheck.v1.RevocationService/") ? "sync" : "list")
  );
}

function countOne(counts: Map<string, number>, name: string): void {
  counts.set(name, (counts.get(name) ?? 0) + 1);
}

function retryAfterMs(): number {
  return randomInt(RETRY_MS.min, RETRY_MS.max);
}
