import type { Log } from "./log.ts";

/** Logs each distinct warning once, until it has logged a fixed number, which bounds its memory. */
export class WarnOnce {
  readonly #log: Log;
  readonly #warningsMax: number;
  readonly #logged = new Set<string>();

  constructor(log: Log, warningsMax: number) {
    this.#log = log;
    this.#warningsMax = warningsMax;
  }

  /** Warnings with the same `id` count as one. */
  warn(
    fields: Readonly<Record<string, string | number>>,
    message: string,
    id = JSON.stringify([fields, message]),
  ): void {
    if (this.#logged.has(id) || this.#logged.size >= this.#warningsMax) return;
    this.#logged.add(id);
    this.#log.warn(fields, message);
  }
}
