/**
 * A map with a fixed capacity that evicts its oldest entry. `set` and `refresh` make a key the
 * newest. Evicted entries are passed to `onEvict`, because the cache has to compensate whenever it
 * forgets a revocation.
 */
export class BoundedMap<K, V> {
  readonly #entries = new Map<K, V>();
  readonly #capacity: number;
  readonly #onEvict: (value: V, key: K) => void;

  /** Creates an empty map. With a capacity of 0, every entry is evicted as soon as it is set. */
  constructor(capacity: number, onEvict: (value: V, key: K) => void) {
    this.#capacity = capacity;
    this.#onEvict = onEvict;
  }

  get size(): number {
    return this.#entries.size;
  }

  get(key: K): V | undefined {
    return this.#entries.get(key);
  }

  set(key: K, value: V): void {
    this.#entries.delete(key);
    this.#entries.set(key, value);
    if (this.#entries.size > this.#capacity) this.#evictOldest();
  }

  /** Marks an existing key as the newest. Does nothing if the key is absent. */
  refresh(key: K, value: V): void {
    if (this.#entries.delete(key)) this.#entries.set(key, value);
  }

  delete(key: K): boolean {
    return this.#entries.delete(key);
  }

  values(): IterableIterator<V> {
    return this.#entries.values();
  }

  clear(): void {
    this.#entries.clear();
  }

  #evictOldest(): void {
    for (const [key, value] of this.#entries) {
      this.#entries.delete(key);
      this.#onEvict(value, key);
      return;
    }
  }
}
