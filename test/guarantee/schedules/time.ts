import type { Clock } from "#server/base/clock.ts";

/** The simulated time, shared by reference. */
export interface SimulatedTime {
  nowMs: number;
}

/** Timers never fire, because simulated work takes no time. */
export function createClock(nowMs: () => number): Clock {
  return { monotonicMs: nowMs, wallMs: nowMs, setTimer: () => ({ cancel: () => undefined }) };
}
