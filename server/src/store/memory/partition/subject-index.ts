import type { ListCursor } from "../../commands/list-sessions.js";

/**
 * The place in an index from which on sessions wait that can be recovered: each at this and its
 * creation, in ms. `lua/lib/index.lua` gives the reason.
 */
export const WAITING_FROM = 1e15;

/** The place from which on sessions are that were recovered, for those who walk over all. */
export const RECOVERED_FROM = 2e15;

/** A session as its index knows it. */
interface Indexed {
  readonly sessionId: string;
  readonly createdAtMs: number;
  /** 0, or `WAITING_FROM` or `RECOVERED_FROM`. */
  readonly indexedFrom: number;
}

/**
 * One subject's session ids in the order of creation, then of id, after them those that wait to
 * be recovered, and last those that were. An id leaves it only when its record is deleted or its
 * end is written.
 */
export class SubjectIndex {
  readonly #entries: ListCursor[] = [];

  /** The number of ids. */
  get size(): number {
    return this.#entries.length;
  }

  /** The number of ids of sessions that do not go on as others. */
  get unrecovered(): number {
    return this.#indexFrom({ createdAtMs: RECOVERED_FROM, sessionId: "" });
  }

  /** The number of ids that are not known to wait. */
  get walkable(): number {
    return this.#indexFrom({ createdAtMs: WAITING_FROM, sessionId: "" });
  }

  /** Adds an id. */
  add(session: Indexed): void {
    const entry = listCursorOf(session);
    this.#entries.splice(this.#indexFrom(entry), 0, entry);
  }

  /** Removes an id; one that is not there is ignored. */
  remove(session: Indexed): void {
    const entry = listCursorOf(session);
    const index = this.#indexFrom(entry);
    if (this.#entries[index]?.sessionId === entry.sessionId) {
      this.#entries.splice(index, 1);
    }
  }

  /** Reads at most `limit` entries after a place, oldest first. */
  after(cursor: ListCursor | undefined, limit: number): readonly ListCursor[] {
    const from = cursor === undefined ? 0 : this.#indexFrom(cursor);
    const isAtCursor = cursor !== undefined && this.#entries[from]?.sessionId === cursor.sessionId;
    const first = isAtCursor ? from + 1 : from;
    return this.#entries.slice(first, first + limit);
  }

  /** Reads at most `limit` entries that are not known to wait, oldest first. */
  oldestWalkable(limit: number): readonly ListCursor[] {
    return this.#entries.slice(0, Math.min(limit, this.walkable));
  }

  /** Finds the first entry at or after a place. */
  #indexFrom(place: ListCursor): number {
    let low = 0;
    let high = this.#entries.length;
    while (low < high) {
      const middle = (low + high) >>> 1;
      const entry = this.#entries[middle];
      if (entry !== undefined && compareCursors(entry, place) < 0) {
        low = middle + 1;
      } else {
        high = middle;
      }
    }
    return low;
  }
}

function listCursorOf({ sessionId, createdAtMs, indexedFrom }: Indexed): ListCursor {
  return { sessionId, createdAtMs: indexedFrom + createdAtMs };
}

function compareCursors(a: ListCursor, b: ListCursor): number {
  if (a.createdAtMs !== b.createdAtMs) {
    return a.createdAtMs - b.createdAtMs;
  }
  return a.sessionId < b.sessionId ? -1 : Number(a.sessionId > b.sessionId);
}
