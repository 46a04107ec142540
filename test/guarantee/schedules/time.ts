import type { Clock } from "#server/base/clock.js";

/** The time of the world, in ms. Whoever holds it sees it pass. */
export interface WorldTime {
  nowMs: number;
}

/** Makes the clock of a part of the server. No work takes time here, so no timer ever runs. */
export function createClock(nowMs: () => number): Clock {
  return { monotonicMs: nowMs, wallMs: nowMs, setTimer: () => ({ cancel: () => undefined }) };
}
