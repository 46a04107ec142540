import type { Clock, Timer } from "../base/clock.ts";

/**
 * The requests per round and the pause before each round, in ms, which give at most 160 requests
 * per second. That is about three times what 100,000 sessions with a 30-minute idle timeout need,
 * and it prevents a burst after a reset.
 */
const ROUND_MAX = 16;
const PAUSE_MS = 100;

/** A FIFO queue of background requests, which are sent a few at a time. */
export class PacedQueue<Item> {
  readonly #clock: Clock;
  readonly #send: (item: Item) => Promise<number>;
  readonly #waiting = new Set<Item>();
  #round: Timer | "running" | undefined;

  /**
   * `send` resolves with the retry delay that the authority requested, in
   * ms.
   */
  constructor(clock: Clock, send: (item: Item) => Promise<number>) {
    this.#clock = clock;
    this.#send = send;
  }

  /** Adds an item. An item that is already queued keeps its position. */
  add(item: Item): void {
    this.#waiting.add(item);
    if (this.#round === undefined) this.#scheduleRound(PAUSE_MS);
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

  #scheduleRound(pauseMs: number): void {
    this.#round = undefined;
    if (this.#waiting.size === 0) return;
    this.#round = this.#clock.setTimer(pauseMs, () => {
      this.#run().catch(() => {
        this.#scheduleRound(PAUSE_MS);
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
    this.#scheduleRound(Math.max(PAUSE_MS, ...(await Promise.all(items.map(this.#send)))));
  }
}
