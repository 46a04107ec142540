import { RpcError } from "../wire/status.js";

/** The retry delay for a rejected stream, in ms. */
export const STREAM_RETRY_MS = 1000;

/** Limits the streams per caller and address, so that one client cannot take them all (S-40). */
export class HeldStreams {
  readonly #max: number;
  readonly #held = new Map<string, number>();
  #refused = 0;

  /** `max` is the stream limit per caller and address, or 0 for no limit. */
  constructor(max: number) {
    this.#max = max;
  }

  /** The number of streams that were refused. */
  get refused(): number {
    return this.#refused;
  }

  /**
   * Runs `serve` and counts it as a stream of `key`. Rejects with TOO_MANY_WATCHERS at the limit.
   */
  async hold<T>(key: string, serve: () => Promise<T>): Promise<T> {
    const held = this.#held.get(key) ?? 0;
    if (this.#max > 0 && held >= this.#max) {
      this.#refused += 1;
      throw new RpcError(
        "TOO_MANY_WATCHERS",
        "Too many watch streams from this caller and address: streams_per_peer_max allows " +
          `${this.#max}; close one and retry, or raise the limit`,
        {
          metadata: { limit: "streams_per_peer_max", bound: String(this.#max) },
          retryAfterMs: STREAM_RETRY_MS,
        },
      );
    }
    this.#held.set(key, held + 1);
    try {
      return await serve();
    } finally {
      const left = (this.#held.get(key) ?? 1) - 1;
      if (left === 0) this.#held.delete(key);
      else this.#held.set(key, left);
    }
  }
}
