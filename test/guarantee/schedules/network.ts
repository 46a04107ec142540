import type { CachingClient } from "./caching-client.js";
import type { WorldTime } from "./time.js";

/** Something that will happen: to a client, or to the authority where there is none. */
interface Arrival {
  readonly atMs: number;
  readonly client: CachingClient | undefined;
  readonly run: () => void | Promise<void>;
}

/** Everything that is on its way, and the time that it takes. */
export class Network {
  readonly #time: WorldTime;
  #arrivals: Arrival[] = [];

  constructor(time: WorldTime) {
    this.#time = time;
  }

  get nowMs(): number {
    return this.#time.nowMs;
  }

  /** Has something happen after a while: late, where a client stands still by then. */
  send(afterMs: number, client: CachingClient | undefined, run: Arrival["run"]): void {
    this.#arrivals.push({ atMs: this.#time.nowMs + afterMs, client, run });
  }

  /** Lets time pass. */
  async pass(ms: number): Promise<void> {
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
  return Math.max(atMs, client?.asleepUntilMs ?? 0);
}
