import { BoundedMap } from "../base/bounded-map.js";
import type { Instant } from "../base/instant.js";
import { partitionOf, type Revision } from "../base/revision.js";
import type { Session } from "../base/session.js";

/** The facts of a VALID answer. Facts are kept, verdicts never (S-18). */
export interface Facts {
  readonly session: Session;
  readonly asOf: Revision;
  readonly issued: Revision;
  readonly validForMs: number;
  readonly superseded: boolean;
  readonly authenticationAgeMs: number | undefined;
  /** The family of the token that was answered; undefined where the authority does not know it. */
  readonly tokenFamily?: Revision | undefined;
}

/** One cached answer. */
export interface Entry {
  /** The digest of the token that was answered; the token itself is never kept (S-20). */
  readonly digest: string;
  readonly facts: Facts;
  /** The time at which the request was sent. The answer may be as old as that. */
  readonly sentAt: Instant;
  /** The place of the request among this client's own mutations. */
  readonly sentTick: number;
  /** The staleness bound that came with the answer, in ms. */
  readonly grantedMs: number;
  /** The time of its last use, by this machine's wall clock; -Infinity if it was never used. */
  lastHitWallMs: number;
  /** The count of its table when a use last made it the newest; 0 if none has. */
  renewal: number;
}

/** Session ids by a key. A single one stands without a set, as most subjects have one session. */
type Index<Key> = Map<Key, string | Set<string>>;

/**
 * The cached answers, by session id, and indexed by digest, subject and partition. Their number is
 * bounded: the least recently used entry is dropped first, as nearly as `use` says.
 */
export class EntryTable<Item extends Pick<Entry, "facts"> & { readonly digest?: string } = Entry> {
  readonly #entries: BoundedMap<string, Item>;
  readonly #bySubject: Index<string> = new Map();
  readonly #byPartition: Index<number> = new Map();
  readonly #byDigest = new Map<number, Item>();
  readonly #quarter: number;
  /** The number of times that an entry became the newest. */
  #renewals = 0;

  constructor(capacity: number, onEvict?: (entry: Item) => void) {
    this.#quarter = Math.floor(capacity / 4);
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
   * Keeps an entry that was just used from being the next to go. One in the newest quarter of the
   * capacity is far from that, and stays in its place: moving it costs more than finding it.
   */
  use(entry: Item & Pick<Entry, "renewal">): void {
    if (entry.renewal > 0 && this.#renewals - entry.renewal < this.#quarter) return;
    this.#renewals += 1;
    entry.renewal = this.#renewals;
    this.#entries.refresh(entry.facts.session.sessionId, entry);
  }

  put(entry: Item): void {
    const { session } = entry.facts;
    this.#renewals += 1;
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

  /** Finds the entry with a digest. Of two whose digests begin alike, `get` alone is sure to find one. */
  ofDigest(digest: string): Item | undefined {
    const entry = this.#byDigest.get(startOf(digest));
    return entry?.digest === digest ? entry : undefined;
  }

  /** Copies the list of a subject's entries, so that some may be dropped on the way. */
  ofSubject(tenantId: string, subject: string): readonly Item[] {
    const entries = this.#lookUp(this.#bySubject.get(subject));
    return entries.filter(({ facts }) => facts.session.tenantId === tenantId);
  }

  /** Copies the list of a partition's entries, so that some may be dropped on the way. */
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
    const { sessionId, subject } = entry.facts.session;
    if (entry.digest !== undefined) this.#byDigest.set(startOf(entry.digest), entry);
    add(this.#bySubject, subject, sessionId);
    add(this.#byPartition, partitionOf(sessionId), sessionId);
  }

  #unindex(entry: Item): void {
    const { sessionId, subject } = entry.facts.session;
    if (entry.digest !== undefined) this.#byDigest.delete(startOf(entry.digest));
    remove(this.#bySubject, subject, sessionId);
    remove(this.#byPartition, partitionOf(sessionId), sessionId);
  }
}

/** Reads 30 bits of a digest: a map finds a small integer faster than a string that is new to it. */
function startOf(digest: string): number {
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
