import type { Clock } from "../../base/clock.ts";
import type { HeldRecord, SessionRecord } from "../commands/session-record.ts";

/*
 * Holds the data of recently seen sessions, so that an update needs no read first. Nothing is ever
 * served from here: `update_session.lua` compares a held record with the stored one.
 *
 * The data is held as Redis stores it, so encrypted attributes stay encrypted, and private
 * attributes are never held. Two maps take turns, and the older one is dropped whole.
 */

/** The limits of each of the two maps. The age limits how long erased data stays in memory. */
const RECORDS_MAX = 10_000;
const BYTES_MAX = 8 * 1_024 * 1_024;
const AGE_MAX_MS = 60_000;

type SeenRecord = Pick<SessionRecord, "sessionId" | "data" | "version" | "state">;

interface Entry {
  /** The bytes as a Latin-1 string, because a slice of a reply would retain the whole reply. */
  readonly data: string;
  readonly version: number;
  readonly generation: number;
}

export class HeldRecords {
  readonly #clock: Clock;
  #recent = new Map<string, Entry>();
  #older = new Map<string, Entry>();
  #recentBytes = 0;
  #recentSinceMs: number;

  constructor(clock: Clock) {
    this.#clock = clock;
    this.#recentSinceMs = clock.monotonicMs();
  }

  /** Holds a record that was read in this log generation, or forgets it if the session has ended. */
  hold({ sessionId, data, version, state }: SeenRecord, generation: number): void {
    if (state !== "active") {
      this.forget(sessionId);
      return;
    }
    if (this.#recent.size >= RECORDS_MAX || this.#recentBytes >= BYTES_MAX) this.#turnOver();
    const before = this.#recent.get(sessionId);
    this.#recentBytes += data.length - (before?.data.length ?? 0);
    // The id may be a slice of a token, which V8 would retain whole. An entry keeps its first key.
    const key = before ? sessionId : Buffer.from(sessionId, "latin1").toString("latin1");
    this.#recent.set(key, { data: data.toString("latin1"), version, generation });
  }

  get(sessionId: string): HeldRecord | undefined {
    const entry = this.#recent.get(sessionId) ?? this.#older.get(sessionId);
    if (entry === undefined) return undefined;
    const { version, generation } = entry;
    const data = Buffer.from(entry.data, "latin1");
    return { sessionId, data, version, basis: { storedData: data, generation } };
  }

  forget(sessionId: string): void {
    this.#recentBytes -= this.#recent.get(sessionId)?.data.length ?? 0;
    this.#recent.delete(sessionId);
    this.#older.delete(sessionId);
  }

  /** Drops old records. If it is called regularly, none is held much beyond twice `AGE_MAX_MS`. */
  expire(): void {
    if (this.#clock.monotonicMs() - this.#recentSinceMs >= AGE_MAX_MS) this.#turnOver();
  }

  #turnOver(): void {
    this.#older = this.#recent;
    this.#recent = new Map();
    this.#recentBytes = 0;
    this.#recentSinceMs = this.#clock.monotonicMs();
  }
}
