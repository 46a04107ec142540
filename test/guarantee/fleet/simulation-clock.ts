import type { Clock, Timer } from "#client/base/clock.ts";

const WHEEL_MS = 32_768;

class SimulatedTimer implements Timer {
  run: (() => void) | undefined;

  constructor(run: () => void) {
    this.run = run;
  }

  cancel(): void {
    this.run = undefined;
  }
}

/** A clock with a list of timers for each millisecond, because a fleet has thousands of them. */
export function createSimulationClock(): Clock & { advance(ms: number): void } {
  const wheel = Array.from({ length: WHEEL_MS }, (): SimulatedTimer[] => []);
  let nowMs = 0;
  return {
    monotonicMs: () => nowMs,
    wallMs: () => nowMs,
    setTimer(delayMs, run) {
      if (!(delayMs < WHEEL_MS)) throw new RangeError(`Cannot simulate a delay of ${delayMs} ms`);
      const timer = new SimulatedTimer(run);
      wheel[(nowMs + Math.max(1, Math.ceil(delayMs))) % WHEEL_MS]?.push(timer);
      return timer;
    },
    advance(ms) {
      for (const endMs = nowMs + ms; nowMs < endMs;) {
        const due = wheel[(nowMs += 1) % WHEEL_MS] ?? [];
        if (due.length > 0) for (const timer of due.splice(0)) timer.run?.();
      }
    },
  };
}
