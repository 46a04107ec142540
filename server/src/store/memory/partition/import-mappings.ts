import { StoreFullError } from "../../store-error.ts";
import { ExpiringMap } from "./expiring-map.ts";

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
  readonly #entries = new ExpiringMap<string>();

  /**
   * Returns the session id in an import mapping, or undefined if the mapping is missing or expired.
   */
  read(mappingKey: string, nowMs: number): string | undefined {
    return this.#entries.read(mappingKey, nowMs);
  }

  /**
   * Writes an import mapping, unless an existing one already lasts at least as long. Throws
   * `StoreFullError` at the limit.
   */
  write(mappingKey: string, sessionId: string, untilMs: number): void {
    const expiryMs = this.#entries.expiryOf(mappingKey);
    if (expiryMs === undefined && this.#entries.size >= MAPPINGS_MAX) {
      throw new StoreFullError(
        "Cannot store an import mapping: the memory store has reached its limit of " +
          `${MAPPINGS_MAX} mappings in this partition. Use Redis for an import of this size`,
      );
    }
    if (expiryMs !== undefined && expiryMs >= untilMs) return;
    this.#entries.write(mappingKey, sessionId, untilMs);
  }

  /** Drops at most `limit` expired mappings. */
  forgetExpired(nowMs: number, limit: number): void {
    this.#entries.forgetExpired(nowMs, limit);
  }
}
