import { BoundedMap } from "../base/bounded-map.ts";
import type { Instant } from "../base/instant.ts";
import { partitionOf, type Revision } from "../base/revision.ts";
import type { Session } from "../base/session.ts";
import { type BudgetShare, ByteBudget } from "./byte-budget.ts";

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
  /**
   * The digest of the session's own token; undefined if only delegation tokens may use the entry.
   * The token itself is never stored (S-20).
   */
  readonly digest: string | undefined;
  readonly snapshot: SessionSnapshot;
  /** When the request was sent, or the earliest time of the signing. Ages count from this time. */
  readonly sentAt: Instant;
  /** The request's order relative to this client's own mutations. See `MutationOrder`. */
  readonly sendSequence: number;
  /** The staleness bound that came with the response, in ms. A signed session has none. */
  readonly leaseDurationMs: number;
  /** Set if a failed call may have changed the session. Only an adapter's stale result uses it. */
  readonly isInDoubt?: true;
  /** Set if a discarded response has rejected the token. No adapter then gets a stale result. */
  isContradicted?: true;
  /** The entry's age from which a cache hit must be reported as a touch, in ms (P-82). */
  touchDueAtAgeMs: number;
  /** The wall-clock time of the last cache hit; -Infinity if there was none. */
  lastHitWallMs: number;
  /**
   * The table's promotion count when a hit last moved this entry to the newest position; 0 if none
   * has.
   */
  lastLruPromotion: number;
}

/**
 * Maps a key to session ids. A single id is stored without a Set, because most subjects have one
 * session.
 */
type SessionIdIndex<Key> = Map<Key, string | Set<string>>;

/**
 * The cache entries by session id, with indexes by digest, subject and partition. When the table is
 * full, by entries or by bytes of attributes, it evicts an approximately least recently used
 * entry (see `markUsed`).
 */
export class EntryTable<
  Entry extends Pick<CacheEntry, "snapshot"> & { readonly digest?: string | undefined } =
    CacheEntry,
> implements BudgetShare {
  readonly #entries: BoundedMap<string, Entry>;
  readonly #bySubject: SessionIdIndex<string> = new Map();
  readonly #byPartition: SessionIdIndex<number> = new Map();
  readonly #byDigest = new Map<number, Entry>();
  readonly #capacity: number;
  readonly #budget: ByteBudget;
  #bytes = 0;
  #lruPromotionThreshold = 0;
  /** The number of times that any entry was moved to the newest position. */
  #lruPromotionCount = 0;

  constructor(capacity: number, onEvict?: (entry: Entry) => void, budget = new ByteBudget()) {
    this.#capacity = capacity;
    this.#budget = budget;
    budget.add(this);
    this.#entries = new BoundedMap(capacity, (entry) => {
      this.#removeFromIndexes(entry);
      onEvict?.(entry);
    });
  }

  get size(): number {
    return this.#entries.size;
  }

  get bytes(): number {
    return this.#bytes;
  }

  evictOldest(): void {
    this.#entries.evictOldest();
  }

  get(sessionId: string): Entry | undefined {
    return this.#entries.get(sessionId);
  }

  /**
   * Marks an entry as recently used. An entry in the newest quarter of the capacity is not moved:
   * it is far from eviction, and moving it costs more than the lookup.
   */
  markUsed(entry: Entry & Pick<CacheEntry, "lastLruPromotion">): void {
    if (
      entry.lastLruPromotion > 0 &&
      this.#lruPromotionCount - entry.lastLruPromotion < this.#lruPromotionThreshold
    )
      return;
    this.#lruPromotionCount += 1;
    entry.lastLruPromotion = this.#lruPromotionCount;
    this.#entries.refresh(entry.snapshot.session.sessionId, entry);
  }

  put(entry: Entry): void {
    const { session } = entry.snapshot;
    this.#lruPromotionCount += 1;
    this.drop(session.sessionId);
    this.#addToIndexes(entry);
    this.#entries.set(session.sessionId, entry);
    this.#budget.enforce();
    const capacity = this.#budget.bytes > this.#budget.bytesMax / 2 ? this.size : this.#capacity;
    this.#lruPromotionThreshold = Math.floor(capacity / 4);
  }

  /** Drops the entry of a session, and returns it. */
  drop(sessionId: string): Entry | undefined {
    const entry = this.#entries.get(sessionId);
    if (entry === undefined) return undefined;
    this.#entries.delete(sessionId);
    this.#removeFromIndexes(entry);
    return entry;
  }

  /**
   * Finds an entry by digest. It can miss if two digests share their first 30 bits, whereas `get`
   * cannot.
   */
  findByDigest(digest: string): Entry | undefined {
    const entry = this.#byDigest.get(digestPrefix(digest));
    return entry?.digest === digest ? entry : undefined;
  }

  /**
   * Returns a subject's entries as a new array, so that the caller can drop entries while
   * iterating.
   */
  entriesOfSubject(tenantId: string, subject: string): readonly Entry[] {
    const entries = this.#entriesByIds(this.#bySubject.get(subject));
    return entries.filter(({ snapshot }) => snapshot.session.tenantId === tenantId);
  }

  /**
   * Returns a partition's entries as a new array, so that the caller can drop entries while
   * iterating.
   */
  entriesOfPartition(partition: number): readonly Entry[] {
    return this.#entriesByIds(this.#byPartition.get(partition));
  }

  /** Iterates over all entries, for inspection. */
  values(): IterableIterator<Entry> {
    return this.#entries.values();
  }

  clear(): void {
    this.#bytes = 0;
    this.#entries.clear();
    this.#byDigest.clear();
    this.#bySubject.clear();
    this.#byPartition.clear();
  }

  #entriesByIds(sessionIds: string | ReadonlySet<string> | undefined): readonly Entry[] {
    const entries: Entry[] = [];
    for (const id of typeof sessionIds === "string" ? [sessionIds] : (sessionIds ?? [])) {
      const entry = this.#entries.get(id);
      if (entry !== undefined) entries.push(entry);
    }
    return entries;
  }

  #addToIndexes(entry: Entry): void {
    const { sessionId, subject } = entry.snapshot.session;
    if (entry.digest !== undefined) this.#byDigest.set(digestPrefix(entry.digest), entry);
    this.#bytes += bytesOf(entry.snapshot.session);
    addToIndex(this.#bySubject, subject, sessionId);
    addToIndex(this.#byPartition, partitionOf(sessionId), sessionId);
  }

  #removeFromIndexes(entry: Entry): void {
    const { sessionId, subject } = entry.snapshot.session;
    if (entry.digest !== undefined) this.#byDigest.delete(digestPrefix(entry.digest));
    this.#bytes -= bytesOf(entry.snapshot.session);
    removeFromIndex(this.#bySubject, subject, sessionId);
    removeFromIndex(this.#byPartition, partitionOf(sessionId), sessionId);
  }
}

/** Returns the size of a session's attributes in UTF-8. */
export function bytesOf({ attributes }: Session): number {
  let bytes = 0;
  for (const [key, value] of attributes) bytes += Buffer.byteLength(key) + Buffer.byteLength(value);
  return bytes;
}

/**
 * Returns the first 30 bits of a digest. A Map looks up a small integer faster than a new string.
 */
function digestPrefix(digest: string): number {
  const low24Bits =
    digest.charCodeAt(0) | (digest.charCodeAt(1) << 8) | (digest.charCodeAt(2) << 16);
  return low24Bits | ((digest.charCodeAt(3) & 0x3f) << 24);
}

function addToIndex<Key>(index: SessionIdIndex<Key>, key: Key, sessionId: string): void {
  const sessionIds = index.get(key);
  if (sessionIds === undefined) index.set(key, sessionId);
  else if (typeof sessionIds !== "string") sessionIds.add(sessionId);
  else index.set(key, new Set([sessionIds, sessionId]));
}

function removeFromIndex<Key>(index: SessionIdIndex<Key>, key: Key, sessionId: string): void {
  const sessionIds = index.get(key);
  if (typeof sessionIds === "object") sessionIds.delete(sessionId);
  if (typeof sessionIds === "object" ? sessionIds.size === 0 : sessionIds === sessionId)
    index.delete(key);
}
