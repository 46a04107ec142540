/*
 * Decides how much work each client may have in progress on this authority instance.
 *
 * Refusing a call costs about as much as serving it, so load shedding alone cannot prevent a
 * collapse. The surplus has to wait in the clients. The budget is the total number of calls and
 * stream items that the instance accepts at once. As in Netflix's concurrency-limits, it follows
 * the measured delay: by Little's law, dividing the work in progress by the factor by which the
 * delay exceeds its target brings the delay back to the target at the same throughput.
 *
 * The budget is shared fairly among callers, and each caller's part among its connections and
 * item streams. Only those that are in use count, so a proxy that carries a whole fleet on
 * one connection can get the whole budget.
 */

/** The limits that the budget stays within, so that clients wait before their calls are shed. */
export interface BudgetLimits {
  readonly callsInFlightMax: number;
  /** The limit on one caller's calls in flight, or 0 for no limit. */
  readonly callsPerCallerMax: number;
  /** The queueing delay that the budget aims for in ms, or 0 to disable the budget. */
  readonly queueDelayTargetMs: number;
}

/** A connection or an item stream that takes part of the budget. */
export interface Consumer {
  /** The key under which limits count the consumer's caller. */
  readonly callerKey: string;
  /** The number of its calls or items that are in progress. */
  readonly outstanding: number;
}

/** The smallest budget. It keeps the process and Redis busy, whatever else causes a delay. */
const BUDGET_MIN = 128;

/** The largest budget as a fraction of `calls_in_flight_max`. Shedding starts at one half. */
const INSTANCE_FRACTION = 0.45;

/** A caller's largest part as a fraction of `calls_per_caller_max`. */
const CALLER_FRACTION = 0.75;

/** The factor by which the budget grows after a sample with less than half the target delay. */
const GROWTH = 1.2;

/**
 * The most by which a consumer's slots grow in one sample. Every consumer is offered the
 * unused part of the budget, so a sudden rise would let many of them flood the instance together.
 */
const SLOTS_GROWTH = 1.4;

/** A consumer's demand is this multiple of its use, which lets a limited consumer grow. */
const HEADROOM = 2;

/** The number of samples after which a consumer that starts no work no longer counts. */
const STALLED_SAMPLES = 10;

/** Adapts the budget to the measured delay, and divides it among the consumers. */
export class ConcurrencyBudget {
  readonly #isEnabled: boolean;
  readonly #max: number;
  readonly #callerMax: number;
  #size: number;
  #wasLate = false;
  #samples = 0;
  #throttled = 0;
  /** The consumers that are in use, each with the sample after which it last started work. */
  readonly #active = new Map<Consumer, number>();
  /** The slots of each consumer, by caller. */
  #slots = new Map<string, number>();
  /** The slots of a consumer whose caller was idle at the last division. */
  #newcomerSlots = Infinity;

  constructor({ callsInFlightMax, callsPerCallerMax, queueDelayTargetMs }: BudgetLimits) {
    this.#isEnabled = queueDelayTargetMs > 0;
    this.#max = callsInFlightMax * INSTANCE_FRACTION;
    this.#callerMax = callsPerCallerMax > 0 ? callsPerCallerMax * CALLER_FRACTION : Infinity;
    this.#size = this.#max;
    this.divide();
  }

  /** The number of calls and stream items that the instance currently accepts at once. */
  get size(): number {
    return Math.floor(this.#size);
  }

  /** The number of consumers that wanted more than their slots at the last division. */
  get throttled(): number {
    return this.#throttled;
  }

  /** Records that a consumer has started work. */
  markActive(consumer: Consumer): void {
    if (this.#isEnabled) this.#active.set(consumer, this.#samples);
  }

  /** Returns how many calls or items each consumer of a caller may have in progress, at least 1. */
  slotsOf(callerKey: string): number {
    return this.#slots.get(callerKey) ?? this.#newcomerSlots;
  }

  /**
   * Adapts the budget to a sample of the delay, given as a multiple of its target. One late sample
   * may be a garbage collection or a suspended process, so the budget shrinks only after two.
   */
  adapt(delayRatio: number): void {
    if (!this.#isEnabled) return;
    let outstanding = 0;
    this.#samples += 1;
    for (const [consumer, usedAt] of this.#active) {
      const isStalled = this.#samples - usedAt > STALLED_SAMPLES;
      if (consumer.outstanding === 0 || isStalled) this.#active.delete(consumer);
      else outstanding += consumer.outstanding;
    }
    const isLate = delayRatio > 1;
    const isDelayLow = delayRatio < 0.5;
    if (isLate && this.#wasLate) {
      this.#size = Math.min(this.#size, Math.max(BUDGET_MIN, outstanding / delayRatio));
    } else if (isDelayLow) {
      this.#size = Math.min(this.#max, this.#size * GROWTH);
    }
    this.#wasLate = isLate;
    // A distant Redis never gives a calm sample, so a mostly unused budget also allows a rise.
    this.divide(isDelayLow || outstanding < this.#size / 2);
  }

  /** Divides the budget by what the consumers have in progress. Slots rise only if `mayRaise`. */
  divide(mayRaise = false): void {
    if (!this.#isEnabled) return;
    const demands = new Map<string, number[]>();
    for (const { callerKey, outstanding } of this.#active.keys()) {
      const callerDemands = demands.get(callerKey) ?? [];
      callerDemands.push(outstanding * HEADROOM);
      demands.set(callerKey, callerDemands);
    }
    const totals = [...demands.values()].map((each) => Math.min(this.#callerMax, sum(each)));
    const perCaller = Math.min(this.#callerMax, fairShare(this.#size, totals));
    this.#newcomerSlots = toSlots(perCaller);
    // A caller that is briefly idle stays listed, so that its slots still rise only gradually.
    for (const [caller, slots] of this.#slots) {
      if (slots >= this.#newcomerSlots) this.#slots.delete(caller);
      else if (!demands.has(caller)) demands.set(caller, []);
    }
    this.#throttled = 0;
    for (const [caller, each] of demands) {
      const before = this.#slots.get(caller) ?? Infinity;
      const slotsMax = mayRaise ? Math.ceil(before * SLOTS_GROWTH) : before;
      const slots = Math.min(slotsMax, toSlots(fairShare(perCaller, each)));
      this.#slots.set(caller, slots);
      this.#throttled += each.filter((demand) => demand > slots).length;
    }
  }
}

function sum(values: readonly number[]): number {
  return values.reduce((total, value) => total + value, 0);
}

function toSlots(share: number): number {
  return Math.max(1, Math.floor(share));
}

/**
 * Returns the most that any one party may use if `total` is shared with max-min fairness. A party
 * that demands less than an equal share gets its demand, and the others divide the rest. If all
 * demands fit, any party may also use what is left over.
 */
export function fairShare(total: number, demands: readonly number[]): number {
  const ascending = demands.toSorted((a, b) => a - b);
  let left = total;
  for (const [index, demand] of ascending.entries()) {
    const parties = ascending.length - index;
    if (parties === 1 || demand * parties >= left) return left / parties;
    left -= demand;
  }
  return total;
}
