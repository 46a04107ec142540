import type { Log } from "#server/base/log.js";

type Level = keyof Log;

/** One entry of a log. */
interface CollectedEntry {
  readonly level: Level;
  readonly fields: Readonly<Record<string, unknown>>;
  readonly message: string;
}

/** A log that keeps its entries for a test to look at. */
export class CollectedLog implements Log {
  readonly entries: CollectedEntry[] = [];

  readonly debug = this.#keep("debug");
  readonly info = this.#keep("info");
  readonly warn = this.#keep("warn");
  readonly error = this.#keep("error");

  #keep(level: Level): Log[Level] {
    return (fields, message) => {
      this.entries.push({ level, fields, message });
    };
  }
}
