import { BoundedMap } from "./bounded-map.ts";
import { systemClock } from "./clock.ts";
import type { Logger } from "./logger.ts";

/**
 * Reports problems that no handler sees. So that no visitor can fill the log, each cause is one process
 * warning, and reaches the logger once a minute. No argument may contain a secret or a visitor's text.
 */
export class Reporter {
  readonly #logger: Logger | undefined;
  readonly #quietUntilMs = new BoundedMap<string, number>(1_000, () => undefined);

  constructor(logger: Logger | undefined) {
    this.#logger = logger;
  }

  warn(message: string, cause: string): void {
    this.log(message, { cause });
    this.warnProcess(`${message}: ${cause}`);
  }

  /** Like `warn`, for a problem of the configuration, which the logger also needs only once. */
  warnOnce(message: string, cause: string): void {
    if (this.#isDue(message, Infinity)) this.warn(message, cause);
  }

  log(message: string, fields: Readonly<Record<string, string>>): void {
    if (this.#isDue(message + JSON.stringify(fields), 60_000)) this.#logger?.warn(message, fields);
  }

  warnProcess(text: string): void {
    if (this.#isDue(text, Infinity)) process.emitWarning(`Coatcheck: ${text}`);
  }

  /** Texts that differ only in a size or an id have the same cause. */
  #isDue(text: string, quietMs: number): boolean {
    const [key, nowMs] = [text.replaceAll(/\b[A-Z_a-z]*\d\w*/g, ""), systemClock.monotonicMs()];
    const isDue = nowMs >= (this.#quietUntilMs.get(key) ?? -Infinity);
    if (isDue) this.#quietUntilMs.set(key, nowMs + quietMs);
    return isDue;
  }
}
