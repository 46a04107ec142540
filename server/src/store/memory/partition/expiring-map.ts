import { ReapQueue } from "./reap-queue.ts";

/** A map whose entries expire, as Redis keys with a TTL do. */
export class ExpiringMap<Value> {
  readonly #entries = new Map<string, { readonly value: Value; readonly untilMs: number }>();
  readonly #queue = new ReapQueue();

  /** The number of entries, including expired ones that have not been dropped yet. */
  get size(): number {
    return this.#entries.size;
  }

  /** Returns when a key expires, or undefined if it is missing. */
  expiryOf(key: string): number | undefined {
    return this.#entries.get(key)?.untilMs;
  }

  /** Returns a key's value, or undefined if it is missing or has expired. */
  read(key: string, nowMs: number): Value | undefined {
    const entry = this.#entries.get(key);
    return entry !== undefined && nowMs < entry.untilMs ? entry.value : undefined;
  }

  /** Sets a key's value, and retains it at least until `minTtlMs`. */
  write(key: string, value: Value, minTtlMs: number): void {
    const untilMs = Math.max(minTtlMs, this.expiryOf(key) ?? 0);
    this.#entries.set(key, { value, untilMs });
    this.#queue.set(key, untilMs);
  }

  /** Drops at most `limit` expired entries. */
  forgetExpired(nowMs: number, limit: number): void {
    for (let dropped = 0; dropped < limit; dropped += 1) {
      const key = this.#queue.firstDue(nowMs);
      if (key === undefined) return;
      this.#queue.delete(key);
      this.#entries.delete(key);
    }
  }
}
