import type { Logger } from "../base/logger.js";

/** Reports problems that no handler sees. Each goes to the logger, and the first to the process. */
export class Reporter {
  readonly #logger: Logger | undefined;
  readonly #warned = new Set<string>();

  constructor(logger: Logger | undefined) {
    this.#logger = logger;
  }

  /** `message` must be a constant, and `cause` must contain no secret. */
  warn(message: string, cause: string): void {
    this.#logger?.warn(message, { cause });
    if (!this.#warned.has(message)) process.emitWarning(`Coatcheck: ${message}: ${cause}`);
    this.#warned.add(message);
  }
}
