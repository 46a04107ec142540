import { DialBudget } from "#client/transport/owner/dial-budget.ts";
import { expect, it } from "vitest";

import { ManualClock } from "../../../../kit/time/manual-clock.ts";

function takeAll(budget: DialBudget, failing: number, reserved = 0): number {
  return Array.from({ length: 100 }, () => budget.take(failing, reserved)).filter(Boolean).length;
}

it.each([
  { hasAlternatives: true, failing: 1, burst: 10, intervalMs: 4_000 },
  { hasAlternatives: true, failing: 2, burst: 1, intervalMs: 4_000 },
  { hasAlternatives: false, failing: 1, burst: 3, intervalMs: 8_000 },
])("allows $burst dials with $failing failing, then one in $intervalMs ms (P-118)", (row) => {
  const clock = new ManualClock();
  const budget = new DialBudget(clock, () => row.hasAlternatives);

  const allowed = [0, row.intervalMs - 1, 1, 3_600_000].map((waitMs) => {
    clock.advance(waitMs);
    return takeAll(budget, row.failing);
  });

  expect(allowed).toEqual([row.burst, 0, 1, row.burst]);
});

it.each([1, 2])("keeps a dial for Syncs and revocations, with %i failing", (failing) => {
  const budget = new DialBudget(new ManualClock(), () => true);

  expect(takeAll(budget, failing, 1)).toBeGreaterThan(0);
  expect(takeAll(budget, failing)).toBe(1);
});
