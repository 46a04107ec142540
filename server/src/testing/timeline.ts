import type { Clock, Timer } from "../base/clock.ts";

interface PendingTimer {
  readonly dueAtMs: number;
  readonly run: () => void;
}

/** Simulated time and its pending timers. It fits the server's and the client's `Clock` alike. */
export class Timeline implements Clock {
  #monotonicMs = 1_000;
  protected currentWallMs: number;
  protected readonly pending = new Set<PendingTimer>();

  constructor(wallMs: number) {
    this.currentWallMs = wallMs;
  }

  monotonicMs(): number {
    return this.#monotonicMs;
  }

  wallMs(): number {
    return this.currentWallMs;
  }

  setTimer(delayMs: number, run: () => void): Timer {
    const timer = { dueAtMs: this.#monotonicMs + Math.max(0, delayMs), run };
    this.pending.add(timer);
    return { cancel: () => this.pending.delete(timer) };
  }

  /** Moves to the next timer that is due by `endMs` and runs it, or to `endMs` and returns false. */
  step(endMs: number): boolean {
    let next: PendingTimer | undefined;
    for (const timer of this.pending) {
      if (timer.dueAtMs <= endMs && timer.dueAtMs < (next?.dueAtMs ?? Infinity)) next = timer;
    }
    const toMs = next?.dueAtMs ?? endMs;
    this.currentWallMs += toMs - this.#monotonicMs;
    this.#monotonicMs = toMs;
    if (next === undefined) return false;
    this.pending.delete(next);
    next.run();
    return true;
  }
}
