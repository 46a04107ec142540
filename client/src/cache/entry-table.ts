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
  readonly tokenFamily: Revision | undefined;
}

/** One cached answer. */
export interface Entry {
  /** The digest of the token that was answered; the token itself is never kept (S-20). */
  readonly digest: string;
  readonly facts: Facts;
  /** The time at which the question was sent. The answer may be as old as that. */
  readonly sentAt: Instant;
  /** The place of the question among this client's own mutations. */
  readonly sentTick: number;
  /** The staleness bound that came with the answer, in ms. */
  readonly grantedMs: number;
  /** The time of its last use, by this machine's wall clock; undefined if it was never used. */
  lastHitWallMs: number | undefined;
}

/**
 * The cached answers, by session id, and indexed by subject and partition. Their number is
 * bounded: the least recently used entry is dropped first.
 */
export class EntryTable<Item extends Pick<Entry, "facts"> = Entry> {
  readonly #entries: BoundedMap<string, Item>;
  readonly #bySubject = new Map<string, Set<string>>();
  readonly #byPartition = new Map<string, Set<string>>();

  constructor(capacity: number, onEvict?: (entry: Item) => void) {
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

  /** Keeps an entry that was just used from being the next to go. */
  use(entry: Item): void {
    this.#entries.refresh(entry.facts.session.sessionId, entry);
  }

  put(entry: Item): void {
    const { session } = entry.facts;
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

  /** Copies the list of a subject's entries, so that some may be dropped on the way. */
  ofSubject(tenantId: string, subject: string): readonly Item[] {
    return this.#lookUp(this.#bySubject.get(subjectKey(tenantId, subject)));
  }

  /** Copies the list of a partition's entries, so that some may be dropped on the way. */
  ofPartition(partition: number): readonly Item[] {
    return this.#lookUp(this.#byPartition.get(String(partition)));
  }

  /** Iterates over all entries, for inspection. */
  values(): IterableIterator<Item> {
    return this.#entries.values();
  }

  clear(): void {
    this.#entries.clear();
    this.#bySubject.clear();
    this.#byPartition.clear();
  }

  #lookUp(ids: ReadonlySet<string> | undefined): readonly Item[] {
    const found: Item[] = [];
    for (const id of ids ?? []) {
      const entry = this.#entries.get(id);
      if (entry !== undefined) found.push(entry);
    }
    return found;
  }

  #index(entry: Item): void {
    const { sessionId, tenantId, subject } = entry.facts.session;
    add(this.#bySubject, subjectKey(tenantId, subject), sessionId);
    add(this.#byPartition, String(partitionOf(sessionId)), sessionId);
  }

  #unindex(entry: Item): void {
    const { sessionId, tenantId, subject } = entry.facts.session;
    remove(this.#bySubject, subjectKey(tenantId, subject), sessionId);
    remove(this.#byPartition, String(partitionOf(sessionId)), sessionId);
  }
}

function subjectKey(tenantId: string, subject: string): string {
  return `${tenantId.length}:${tenantId}:${subject}`;
}

function add(index: Map<string, Set<string>>, key: string, sessionId: string): void {
  const ids = index.get(key);
  if (ids === undefined) index.set(key, new Set([sessionId]));
  else ids.add(sessionId);
}

function remove(index: Map<string, Set<string>>, key: string, sessionId: string): void {
  const ids = index.get(key);
  if (ids === undefined) return;
  ids.delete(sessionId);
  if (ids.size === 0) index.delete(key);
}
