import { ConcurrencyBudget, fairShare } from "#server/overload/queues/concurrency-budget.ts";
import * as fc from "fast-check";
import { describe, expect, it } from "vitest";

const LIMITS = { callsInFlightMax: 4000, callsPerCallerMax: 0, queueDelayTargetMs: 50 };

/** Adds consumers of one caller that each have `outstanding` calls in progress. */
function use(budget: ConcurrencyBudget, callerKey: string, outstanding: readonly number[]): void {
  for (const each of outstanding) budget.markActive({ callerKey, outstanding: each });
}

function times(count: number, value: number): number[] {
  return Array.from({ length: count }, () => value);
}

describe("fairShare", () => {
  it("hands out the whole total, and no more, if the demands exceed it", async () => {
    await fc.assert(
      fc.property(fc.array(fc.nat(500), { minLength: 1 }), fc.nat(2000), (demands, total) => {
        const share = fairShare(total, demands);
        const totalDemand = demands.reduce((sum, demand) => sum + demand, 0);
        const allocated = demands.reduce((sum, demand) => sum + Math.min(demand, share), 0);

        expect(allocated).toBeCloseTo(Math.min(total, totalDemand));
      }),
    );
  });

  it("offers the unused part to any party", () => {
    expect(fairShare(100, [1, 2, 7])).toBe(97);
    expect(fairShare(100, [])).toBe(100);
  });
});

describe("the concurrency budget", () => {
  it("shrinks by the factor by which the delay exceeds its target, after two late samples", () => {
    const budget = new ConcurrencyBudget(LIMITS);
    use(budget, "shop", times(4, 300));

    budget.adapt(4);
    expect(budget.size).toBe(1800);
    budget.adapt(4);
    expect(budget.size).toBe(300);
    expect(budget.slotsOf("shop")).toBe(75);
    expect(budget.throttled).toBe(4);
  });

  it("keeps a minimum whatever the delay, and grows back once the delay is low", () => {
    const budget = new ConcurrencyBudget(LIMITS);
    for (const ratio of [1000, 1000, 0.7]) budget.adapt(ratio);
    expect(budget.size).toBe(128);

    for (let sample = 0; sample < 15; sample += 1) budget.adapt(0);
    expect(budget.size).toBe(1800);
  });

  it("gives callers equal parts, however many connections each has", () => {
    const budget = new ConcurrencyBudget(LIMITS);
    use(budget, "many", times(100, 50));
    use(budget, "proxy", [900]);
    budget.divide();

    expect(budget.slotsOf("many")).toBe(9);
    expect(budget.slotsOf("proxy")).toBe(900);
  });

  it("gives no share to idle connections, and at least one slot to every busy one", () => {
    const budget = new ConcurrencyBudget(LIMITS);
    use(budget, "shop", [...times(5000, 0), 200]);
    budget.adapt(0);
    expect(budget.slotsOf("shop")).toBe(1800);
    expect(budget.throttled).toBe(0);

    use(budget, "shop", times(5000, 1));
    budget.adapt(0);
    expect(budget.slotsOf("shop")).toBe(1);
  });

  it("keeps a caller below calls_per_caller_max, so that its calls wait instead of failing", () => {
    const budget = new ConcurrencyBudget({ ...LIMITS, callsPerCallerMax: 1000 });
    use(budget, "shop", times(10, 256));
    budget.divide();

    expect(budget.slotsOf("shop")).toBe(75);
    expect(budget.slotsOf("new")).toBe(750);
  });

  it("takes the share back from a consumer that holds calls open but starts no more", () => {
    const budget = new ConcurrencyBudget(LIMITS);
    use(budget, "stalled", [900]);
    const busy = { callerKey: "shop", outstanding: 900 };
    const slots = Array.from({ length: 11 }, () => {
      budget.markActive(busy);
      budget.adapt(0);
      return budget.slotsOf("shop");
    });

    expect(slots).toEqual([...times(10, 900), 1260]);
  });

  it.each([0, 2])("raises slots gradually after a flood, with a delay ratio of %d", (ratio) => {
    const budget = new ConcurrencyBudget(LIMITS);
    const flood = times(2000, 1).map((outstanding) => ({ callerKey: "shop", outstanding }));
    for (const consumer of flood) budget.markActive(consumer);
    budget.divide();
    for (const consumer of flood) consumer.outstanding = 0;
    const slots = Array.from({ length: 6 }, () => {
      budget.adapt(ratio);
      return budget.slotsOf("shop");
    });

    expect(slots).toEqual([2, 3, 5, 7, 10, 14]);
  });

  it("limits nothing if queue_delay_target is 0", () => {
    const budget = new ConcurrencyBudget({ ...LIMITS, queueDelayTargetMs: 0 });
    use(budget, "shop", times(100, 256));
    for (const ratio of [Infinity, Infinity]) budget.adapt(ratio);

    expect(budget.slotsOf("shop")).toBe(Infinity);
  });
});
