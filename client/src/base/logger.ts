/**
 * A logger for the SDK's operational messages, such as `console` or one of pino or winston. The SDK
 * never logs a token or a token digest.
 */
export interface Logger {
  /**
   * Logs a normal event, such as a change of the cache's state, with optional structured fields.
   */
  info(message: string, fields?: Readonly<Record<string, unknown>>): void;
  /** Logs a problem, such as a lost connection, with optional structured fields. */
  warn(message: string, fields?: Readonly<Record<string, unknown>>): void;
}
