import { DialBudget } from "#client/transport/ejector.js";
import { expect, it } from "vitest";

import { ManualClock } from "../../../kit/time/manual-clock.js";

it.each([
  { failing: 1, burst: 10 },
  { failing: 2, burst: 1 },
])("allows $burst dials with $failing failing, then one in 4 s (P-118)", ({ failing, burst }) => {
  const clock = new ManualClock();
  const budget = new DialBudget(clock);

  const allowed = [0, 3_999, 1, 3_600_000].map((waitMs) => {
    clock.advance(waitMs);
    return Array.from({ length: 100 }, () => budget.take(failing)).filter(Boolean).length;
  });

  expect(allowed).toEqual([burst, 0, 1, burst]);
});
