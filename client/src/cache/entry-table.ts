import { BoundedMap } from "../base/bounded-map.js";
import type { Instant } from "../base/instant.js";
import { partitionOf, type Revision } from "../base/revision.js";
import type { Session } from "../base/session.js";

/**
 * The session data of a VALID response. The cache stores this data, never the result of a call's
 * conditions (S-18).
 */
export interface SessionSnapshot {
  readonly session: Session;
  readonly asOf: Revision;
  readonly issued: Revision;
  readonly validForMs: number;
  readonly superseded: boolean;
  readonly authenticationAgeMs: number | undefined;
  /** The validated token's family; undefined if the authority does not know it. */
  readonly tokenFamily?: Revision | undefined;
}

/** One cached validation response. */
export interface CacheEntry {
  /** The digest of the validated token. The token itself is never stored (S-20). */
  readonly digest: string;
  readonly snapshot: SessionSnapshot;
  /** When the request was sent. The response's age counts from this time. */
  readonly sentAt: Instant;
  /** The request's order relative to this client's own mutations. See `MutationOrder`. */
  readonly sendOrder: number;
  /** The staleness bound that came with the response, in ms. */
  readonly grantedMs: number;
  /** The wall-clock time of the last cache hit; -Infinity if there was none. */
  lastHitWallMs: number;
  /**
   * The table's promotion count when a hit last moved this entry to the newest position; 0 if none
   * has.
   */
  lastPromotion: number;
}

/**
 * Maps a key to session ids. A single id is stored without a Set, because most subjects have one
 * session.
 */
type Index<Key> = Map<Key, string | Set<string>>;

/**
 * The cache entries by session id, with indexes by digest, subject and partition. When the table is
 * full, it evicts an approximately least recently used entry (see `markUsed`).
 */
export class EntryTable<
  Item extends Pick<CacheEntry, "snapshot"> & { readonly digest?: string } = CacheEntry,
> {
  readonly #entries: BoundedMap<string, Item>;
  readonly #bySubject: Index<string> = new Map();
  readonly #byPartition: Index<number> = new Map();
  readonly #byDigest = new Map<number, Item>();
  readonly #quarterCapacity: number;
  /** The number of times that any entry was moved to the newest position. */
  #promotionCount = 0;

  constructor(capacity: number, onEvict?: (entry: Item) => void) {
    this.#quarterCapacity = Math.floor(capacity / 4);
    this.#entries = new BoundedMap(capacity, (entry) => {
      this.#unindex(entry);
      onEvict?.(entry);
    });
  }

  get size(): number {
    return this.#entries.size;
  }

  get(sessionId: string): Item | undefined {
    return this.#entries.get(sessionId);
  }

  /**
   * Marks an entry as recently used. An entry in the newest quarter of the capacity is not moved:
   * it is far from eviction, and moving it costs more than the lookup.
   */
  markUsed(entry: Item & Pick<CacheEntry, "lastPromotion">): void {
    if (
      entry.lastPromotion > 0 &&
      this.#promotionCount - entry.lastPromotion < this.#quarterCapacity
    )
      return;
    this.#promotionCount += 1;
    entry.lastPromotion = this.#promotionCount;
    this.#entries.refresh(entry.snapshot.session.sessionId, entry);
  }

  put(entry: Item): void {
    const { session } = entry.snapshot;
    this.#promotionCount += 1;
    this.drop(session.sessionId);
    this.#index(entry);
    this.#entries.set(session.sessionId, entry);
  }

  /** Drops the entry of a session, and returns it. */
  drop(sessionId: string): Item | undefined {
    const entry = this.#entries.get(sessionId);
    if (entry === undefined) return undefined;
    this.#entries.delete(sessionId);
    this.#unindex(entry);
    return entry;
  }

  /**
   * Finds an entry by digest. It can miss if two digests share their first 30 bits, whereas `get`
   * cannot.
   */
  findByDigest(digest: string): Item | undefined {
    const entry = this.#byDigest.get(digestPrefix(digest));
    return entry?.digest === digest ? entry : undefined;
  }

  /**
   * Returns a subject's entries as a new array, so that the caller can drop entries while
   * iterating.
   */
  ofSubject(tenantId: string, subject: string): readonly Item[] {
    const entries = this.#lookUp(this.#bySubject.get(subject));
    return entries.filter(({ snapshot }) => snapshot.session.tenantId === tenantId);
  }

  /**
   * Returns a partition's entries as a new array, so that the caller can drop entries while
   * iterating.
   */
  ofPartition(partition: number): readonly Item[] {
    return this.#lookUp(this.#byPartition.get(partition));
  }

  /** Iterates over all entries, for inspection. */
  values(): IterableIterator<Item> {
    return this.#entries.values();
  }

  clear(): void {
    this.#entries.clear();
    this.#byDigest.clear();
    this.#bySubject.clear();
    this.#byPartition.clear();
  }

  #lookUp(ids: string | ReadonlySet<string> | undefined): readonly Item[] {
    const found: Item[] = [];
    for (const id of typeof ids === "string" ? [ids] : (ids ?? [])) {
      const entry = this.#entries.get(id);
      if (entry !== undefined) found.push(entry);
    }
    return found;
  }

  #index(entry: Item): void {
    const { sessionId, subject } = entry.snapshot.session;
    if (entry.digest !== undefined) this.#byDigest.set(digestPrefix(entry.digest), entry);
    add(this.#bySubject, subject, sessionId);
    add(this.#byPartition, partitionOf(sessionId), sessionId);
  }

  #unindex(entry: Item): void {
    const { sessionId, subject } = entry.snapshot.session;
    if (entry.digest !== undefined) this.#byDigest.delete(digestPrefix(entry.digest));
    remove(this.#bySubject, subject, sessionId);
    remove(this.#byPartition, partitionOf(sessionId), sessionId);
  }
}

/**
 * Returns the first 30 bits of a digest. A Map looks up a small integer faster than a new string.
 */
function digestPrefix(digest: string): number {
  const low = digest.charCodeAt(0) | (digest.charCodeAt(1) << 8) | (digest.charCodeAt(2) << 16);
  return low | ((digest.charCodeAt(3) & 0x3f) << 24);
}

function add<Key>(index: Index<Key>, key: Key, sessionId: string): void {
  const ids = index.get(key);
  if (ids === undefined) index.set(key, sessionId);
  else if (typeof ids !== "string") ids.add(sessionId);
  else index.set(key, new Set([ids, sessionId]));
}

function remove<Key>(index: Index<Key>, key: Key, sessionId: string): void {
  const ids = index.get(key);
  if (typeof ids === "object") ids.delete(sessionId);
  if (typeof ids === "object" ? ids.size === 0 : ids === sessionId) index.delete(key);
}
