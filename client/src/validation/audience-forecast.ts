import type { Audience } from "../transport/transport.ts";

/** All counts are halved after this many responses, so that they follow the traffic. */
const RESPONSES_MAX = 256;
/** The authority's limit for one request. */
const ASKED_MAX = 4;
const TRACKED_MAX = 64;

interface Demand {
  readonly audience: Audience;
  /** The exchanges that requests have made, or would have made without the prefetch. */
  exchanges: number;
}

/** Predicts which header tokens will be needed after one kind of response (P-176). */
export class AudienceForecast {
  readonly #demands = new Map<string, Demand>();
  #responses = 0;

  /**
   * Returns the audiences that were needed after more than half of the responses, so that the
   * authority wastes fewer signatures than it saves calls.
   */
  likely(): readonly Audience[] {
    return [...this.#demands.values()]
      .filter(({ exchanges }) => exchanges > this.#responses / 2)
      .slice(0, ASKED_MAX)
      .map(({ audience }) => audience);
  }

  recordResponse(): void {
    this.#responses += 1;
    if (this.#responses < RESPONSES_MAX) return;
    this.#responses /= 2;
    for (const [key, demand] of this.#demands) {
      demand.exchanges /= 2;
      if (demand.exchanges < 1) this.#demands.delete(key);
    }
  }

  recordDemand(audience: Audience): void {
    const key = audience.join();
    const demand = this.#demands.get(key);
    // Without a ceiling, a time with few responses would justify signatures for long after it.
    if (demand !== undefined) demand.exchanges = Math.min(demand.exchanges + 1, RESPONSES_MAX);
    else if (this.#demands.size < TRACKED_MAX) this.#demands.set(key, { audience, exchanges: 1 });
  }
}
