import { RpcError } from "../../calls/status.ts";

/** The retry delay for a rejected stream, in ms. */
export const STREAM_RETRY_MS = 1000;

/**
 * The default of `streams_per_peer_max`. It is high because a sidecar or a proxy gives a whole
 * fleet one address. A few addresses could then take all streams, so with the default, a caller
 * that holds half of the instance's streams gets only `CROWDED_MAX` per address.
 */
const DEFAULT_MAX = 1024;
const CROWDED_MAX = 4;

/** A stream that is about to open. */
interface NewStream {
  /** Identifies the caller and the address. */
  readonly key: string;
  readonly caller: string;
  /** The maximum number of streams on the instance. */
  readonly capacity: number;
}

/** Limits the streams per caller and address, so that one client cannot take them all (S-40). */
export class PeerStreamLimit {
  readonly #max: number;
  readonly #byKey = new Map<string, number>();
  readonly #byCaller = new Map<string, number>();
  #refused = 0;

  /** `max` is the stream limit per caller and address, or 0 for no limit. */
  constructor(max: number) {
    this.#max = max;
  }

  get refused(): number {
    return this.#refused;
  }

  /** Runs `serve` and counts it as a stream. Rejects with TOO_MANY_WATCHERS at the limit. */
  async hold<T>({ key, caller, capacity }: NewStream, serve: () => Promise<T>): Promise<T> {
    const isCrowded =
      this.#max === DEFAULT_MAX && (this.#byCaller.get(caller) ?? 0) >= capacity / 2;
    const max = isCrowded ? CROWDED_MAX : this.#max;
    if (max > 0 && (this.#byKey.get(key) ?? 0) >= max) {
      this.#refused += 1;
      const remedy = isCrowded
        ? " while the caller holds half of watchers_max; close one and retry, or raise watchers_max"
        : "; close one and retry, or raise the limit";
      throw new RpcError(
        "TOO_MANY_WATCHERS",
        "Too many watch streams from this caller and address: streams_per_peer_max allows " +
          `${max}${remedy}`,
        {
          metadata: { limit: "streams_per_peer_max", bound: String(max) },
          retryAfterMs: STREAM_RETRY_MS,
        },
      );
    }
    add(this.#byKey, key, 1);
    add(this.#byCaller, caller, 1);
    try {
      return await serve();
    } finally {
      add(this.#byKey, key, -1);
      add(this.#byCaller, caller, -1);
    }
  }
}

function add(counts: Map<string, number>, key: string, change: number): void {
  const count = (counts.get(key) ?? 0) + change;
  if (count === 0) counts.delete(key);
  else counts.set(key, count);
}
