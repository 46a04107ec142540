import { StoreFullError } from "../../store-error.js";
import { ReapQueue } from "./reap-queue.js";

/**
 * The maximum number of mappings per partition. Across all partitions, it allows two for each of a
 * million sessions, plus a margin.
 */
const MAPPINGS_MAX = 150_000;

/**
 * Maps sessions from another store to their imported sessions. A mapping is never dropped before it
 * expires.
 */
export class ImportMappings {
  readonly #entries = new Map<string, { readonly sessionId: string; readonly untilMs: number }>();
  readonly #queue = new ReapQueue();

  /**
   * Returns the session id in an import mapping, or undefined if the mapping is missing or expired.
   */
  read(ticket: string, nowMs: number): string | undefined {
    const entry = this.#entries.get(ticket);
    return entry !== undefined && nowMs < entry.untilMs ? entry.sessionId : undefined;
  }

  /**
   * Writes an import mapping, unless an existing one already lasts at least as long. Throws
   * `StoreFullError` at the limit.
   */
  write(ticket: string, sessionId: string, untilMs: number): void {
    const entry = this.#entries.get(ticket);
    if (entry === undefined && this.#entries.size >= MAPPINGS_MAX) {
      throw new StoreFullError(
        "Cannot store an import mapping: the memory store has reached its limit of " +
          `${MAPPINGS_MAX} mappings in this partition. Use Redis for an import of this size`,
      );
    }
    if (entry !== undefined && entry.untilMs >= untilMs) return;
    this.#entries.set(ticket, { sessionId, untilMs });
    this.#queue.set(ticket, untilMs);
  }

  /** Drops at most `limit` expired mappings. */
  forgetExpired(nowMs: number, limit: number): void {
    for (let dropped = 0; dropped < limit; dropped += 1) {
      const ticket = this.#queue.firstDue(nowMs);
      if (ticket === undefined) return;
      this.#queue.delete(ticket);
      this.#entries.delete(ticket);
    }
  }
}
