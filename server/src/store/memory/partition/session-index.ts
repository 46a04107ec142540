import { countLeading } from "../../../base/binary-search.ts";
import type { ListCursor } from "../../commands/read-sessions.ts";
import type { MemoryRecord } from "./memory-record.ts";

/** A partition's stored sessions by label digest. `lua/lib/label.lua` is the Redis equivalent. */
export class LabelIndex {
  readonly #indexes = new Map<string, SubjectIndex>();

  /** Returns the sessions that have a label, or undefined if there are none. */
  get(labelDigest: string): SubjectIndex | undefined {
    return this.#indexes.get(labelDigest);
  }

  /** Adds a session, if it has a label. */
  add({ labelDigest, sessionId, createdAtMs }: MemoryRecord): void {
    if (labelDigest === undefined) return;
    const index = this.get(labelDigest) ?? new SubjectIndex();
    index.add({ sessionId, createdAtMs, indexedFrom: 0 });
    this.#indexes.set(labelDigest, index);
  }

  /** Removes a session whose record is deleted. */
  remove({ labelDigest, sessionId, createdAtMs }: MemoryRecord): void {
    if (labelDigest === undefined) return;
    const index = this.get(labelDigest);
    index?.remove({ sessionId, createdAtMs, indexedFrom: 0 });
    if (index?.size === 0) this.#indexes.delete(labelDigest);
  }
}

/**
 * The offset that is added to the creation time (in ms) of an expired, recoverable session, to sort
 * it after the live sessions in the index. `lua/lib/index.lua` explains why.
 */
export const WAITING_FROM = 1e15;

/**
 * The offset for sessions that were already recovered, or that await a successor. They sort last, and
 * stay in the index so that a scan of all the subject's sessions finds them.
 */
export const RECOVERED_FROM = 2e15;

/** The fields of a session that determine its position in the index. */
interface IndexedSession {
  readonly sessionId: string;
  readonly createdAtMs: number;
  /** The offset that is added to the creation time: 0, `WAITING_FROM` or `RECOVERED_FROM`. */
  readonly indexedFrom: number;
}

/**
 * One subject's session ids, ordered by creation time and then by id. Sessions that are marked as
 * waiting for recovery sort after the others, and recovered sessions sort last. An id is removed
 * only when its record is deleted or its end is recorded.
 */
export class SubjectIndex {
  readonly #entries: ListCursor[] = [];

  get size(): number {
    return this.#entries.length;
  }

  /** The number of ids, excluding sessions that were already recovered. */
  get unrecovered(): number {
    return this.#indexFrom({ createdAtMs: RECOVERED_FROM, sessionId: "" });
  }

  /** The number of ids, excluding sessions that are marked as recovered or waiting for recovery. */
  get unmarkedCount(): number {
    return this.#indexFrom({ createdAtMs: WAITING_FROM, sessionId: "" });
  }

  add(session: IndexedSession): void {
    const entry = listCursorOf(session);
    this.#entries.splice(this.#indexFrom(entry), 0, entry);
  }

  has(session: IndexedSession): boolean {
    return this.#entries[this.#indexFrom(listCursorOf(session))]?.sessionId === session.sessionId;
  }

  /** Removes an id. Does nothing if the id is not in the index. */
  remove(session: IndexedSession): void {
    if (this.has(session)) this.#entries.splice(this.#indexFrom(listCursorOf(session)), 1);
  }

  /** Reads at most `limit` entries after a cursor, in index order. */
  after(cursor: ListCursor | undefined, limit: number): readonly ListCursor[] {
    const from = cursor === undefined ? 0 : this.#indexFrom(cursor);
    const isAtCursor = cursor !== undefined && this.#entries[from]?.sessionId === cursor.sessionId;
    const first = isAtCursor ? from + 1 : from;
    return this.#entries.slice(first, first + limit);
  }

  /** Reads the oldest `limit` entries that are not marked as recovered or waiting for recovery. */
  oldestUnmarked(limit: number): readonly ListCursor[] {
    return this.#entries.slice(0, Math.min(limit, this.unmarkedCount));
  }

  /** Reads the newest `limit` of those entries, oldest first. */
  newestUnmarked(limit: number): readonly ListCursor[] {
    const end = this.unmarkedCount;
    return this.#entries.slice(Math.max(0, end - limit), end);
  }

  /** Returns the array index of the first entry at or after a cursor. */
  #indexFrom(cursor: ListCursor): number {
    return countLeading(this.#entries, (entry) => compareCursors(entry, cursor) < 0);
  }
}

function listCursorOf({ sessionId, createdAtMs, indexedFrom }: IndexedSession): ListCursor {
  return { sessionId, createdAtMs: indexedFrom + createdAtMs };
}

function compareCursors(a: ListCursor, b: ListCursor): number {
  if (a.createdAtMs !== b.createdAtMs) {
    return a.createdAtMs - b.createdAtMs;
  }
  return a.sessionId < b.sessionId ? -1 : Number(a.sessionId > b.sessionId);
}
