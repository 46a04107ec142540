import type { Log } from "#server/base/log.ts";

type Level = keyof Log;

interface CollectedEntry {
  readonly level: Level;
  readonly fields: Readonly<Record<string, unknown>>;
  readonly message: string;
}

/** A log that records its entries for assertions. */
export class CollectedLog implements Log {
  readonly entries: CollectedEntry[] = [];

  readonly debug = this.#recorder("debug");
  readonly info = this.#recorder("info");
  readonly warn = this.#recorder("warn");
  readonly error = this.#recorder("error");

  #recorder(level: Level): Log[Level] {
    return (fields, message) => {
      this.entries.push({ level, fields, message });
    };
  }
}
