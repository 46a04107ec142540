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

  warn(fields: Readonly<Record<string, string>>, message: string): void {
    const id = JSON.stringify([fields, message]);
    if (this.#logged.has(id) || this.#logged.size >= this.#warningsMax) return;
    this.#logged.add(id);
    this.#log.warn(fields, message);
  }
}
