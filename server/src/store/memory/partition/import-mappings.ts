import { StoreFullError } from "../../store-error.js";
import { ReapQueue } from "./reap-queue.js";

/** The mappings of one partition in memory: two for each of a million sessions, with room to spare. */
const MAPPINGS_MAX = 150_000;

/** The sessions that those of another store became. No mapping is forgotten before its time. */
export class ImportMappings {
  readonly #entries = new Map<string, { readonly sessionId: string; readonly untilMs: number }>();
  readonly #queue = new ReapQueue();

  /** Returns what an import mapping holds; undefined where there is none. */
  read(ticket: string, nowMs: number): string | undefined {
    const entry = this.#entries.get(ticket);
    return entry !== undefined && nowMs < entry.untilMs ? entry.sessionId : undefined;
  }

  /** Writes an import mapping, unless it is kept for longer already. Throws `StoreFullError`. */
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

  /** Drops at most `limit` mappings whose time is over. */
  forgetExpired(nowMs: number, limit: number): void {
    for (let dropped = 0; dropped < limit; dropped += 1) {
      const ticket = this.#queue.firstDue(nowMs);
      if (ticket === undefined) return;
      this.#queue.delete(ticket);
      this.#entries.delete(ticket);
    }
  }
}
