import type { Clock, Timer } from "../base/clock.js";

/**
 * The requests of one round, and the pause before it, in ms: 160 a second at most. That is about
 * three times what 100,000 sessions with an idle timeout of 30 minutes need, and no herd after a reset.
 */
const ROUND_MAX = 16;
const PAUSE_MS = 100;

/** Requests that no request waits for, asked a few at a time in the order they came. */
export class PacedQueue<Item> {
  readonly #clock: Clock;
  readonly #ask: (item: Item) => Promise<number>;
  readonly #waiting = new Set<Item>();
  #round: Timer | "running" | undefined;

  /** Makes an empty queue. `ask` resolves with the pause that the authority asked for, in ms. */
  constructor(clock: Clock, ask: (item: Item) => Promise<number>) {
    this.#clock = clock;
    this.#ask = ask;
  }

  /** Adds an item. One that waits already keeps its place. */
  add(item: Item): void {
    this.#waiting.add(item);
    if (this.#round === undefined) this.#next(PAUSE_MS);
  }

  delete(item: Item): void {
    this.#waiting.delete(item);
  }

  /** Forgets all items, and leaves no timer behind. */
  clear(): void {
    this.#waiting.clear();
    if (this.#round === "running") return;
    this.#round?.cancel();
    this.#round = undefined;
  }

  #next(pauseMs: number): void {
    this.#round = undefined;
    if (this.#waiting.size === 0) return;
    this.#round = this.#clock.setTimer(pauseMs, () => {
      this.#run().catch(() => {
        this.#next(PAUSE_MS);
      });
    });
  }

  async #run(): Promise<void> {
    this.#round = "running";
    const items: Item[] = [];
    for (const item of this.#waiting) {
      this.#waiting.delete(item);
      if (items.push(item) === ROUND_MAX) break;
    }
    this.#next(Math.max(PAUSE_MS, ...(await Promise.all(items.map(this.#ask)))));
  }
}
