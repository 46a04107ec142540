import type { CachingClient } from "./caching-client.ts";
import type { SimulatedTime } from "./time.ts";

interface Arrival {
  readonly atMs: number;
  readonly client: CachingClient | undefined;
  readonly run: () => void | Promise<void>;
}

/** Holds the messages in flight, and advances the simulated time. */
export class Network {
  readonly #time: SimulatedTime;
  #arrivals: Arrival[] = [];

  constructor(time: SimulatedTime) {
    this.#time = time;
  }

  get nowMs(): number {
    return this.#time.nowMs;
  }

  /** Schedules a delivery to a client or the authority. A suspended client gets it on resuming. */
  send(afterMs: number, client: CachingClient | undefined, run: Arrival["run"]): void {
    this.#arrivals.push({ atMs: this.#time.nowMs + afterMs, client, run });
  }

  async advance(ms: number): Promise<void> {
    const endMs = this.#time.nowMs + ms;
    for (;;) {
      const next = this.#takeNext(endMs);
      if (next === undefined) break;
      this.#time.nowMs = Math.max(this.#time.nowMs, dueMs(next));
      await next.run();
    }
    this.#time.nowMs = endMs;
  }

  #takeNext(endMs: number): Arrival | undefined {
    let next: Arrival | undefined;
    for (const arrival of this.#arrivals) {
      if (dueMs(arrival) <= endMs && (next === undefined || dueMs(arrival) < dueMs(next))) {
        next = arrival;
      }
    }
    if (next !== undefined) this.#arrivals.splice(this.#arrivals.indexOf(next), 1);
    return next;
  }
}

function dueMs({ atMs, client }: Arrival): number {
  return Math.max(atMs, client?.suspendedUntilMs ?? 0);
}
