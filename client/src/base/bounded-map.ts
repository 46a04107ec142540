/** The number of changes without an eviction that end a series of evictions. */
const SERIES_GAP = 64;

/**
 * A map with a fixed capacity that evicts its oldest entry. `set` and `refresh` make a key the
 * newest. Evicted entries are passed to `onEvict`, because the cache has to compensate whenever it
 * forgets a revocation.
 */
export class BoundedMap<K, V> {
  readonly #entries = new Map<K, V>();
  readonly #capacity: number;
  readonly #onEvict: (value: V, key: K) => void;
  /**
   * The position of the oldest entry during a series of evictions. A new iterator would skip all
   * deleted slots again. An idle one would retain every table that the map has replaced.
   */
  #oldest: Iterator<[K, V], undefined> | undefined;
  #changesSinceEviction = 0;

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
    if (this.#entries.size > this.#capacity) this.evictOldest();
    else this.#recordChange();
  }

  /** Marks an existing key as the newest. Does nothing if the key is absent. */
  refresh(key: K, value: V): void {
    if (this.delete(key)) this.#entries.set(key, value);
  }

  delete(key: K): boolean {
    this.#recordChange();
    return this.#entries.delete(key);
  }

  values(): IterableIterator<V> {
    return this.#entries.values();
  }

  entries(): MapIterator<[K, V]> {
    return this.#entries.entries();
  }

  clear(): void {
    this.#oldest = undefined;
    this.#entries.clear();
  }

  evictOldest(): void {
    // An iterator that has reached the end stays there.
    if (this.#entries.size === 0) return;
    this.#changesSinceEviction = 0;
    const entry = (this.#oldest ??= this.#entries.entries()).next().value;
    if (entry === undefined) return;
    this.#entries.delete(entry[0]);
    this.#onEvict(entry[1], entry[0]);
  }

  #recordChange(): void {
    this.#changesSinceEviction += 1;
    if (this.#changesSinceEviction >= SERIES_GAP) this.#oldest = undefined;
  }
}
