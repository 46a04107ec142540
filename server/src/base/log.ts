/**
 * The logger of the server. As in pino, each method takes the structured fields first and the
 * message second.
 *
 * The server logs ids, but never tokens, token digests or errors of the Redis driver, which contain
 * command arguments (S-46).
 */
export interface Log {
  debug(fields: LogFields, message: string): void;
  info(fields: LogFields, message: string): void;
  warn(fields: LogFields, message: string): void;
  error(fields: LogFields, message: string): void;
}

/** The levels of the log, from everything to nothing. */
export const LOG_LEVELS = ["debug", "info", "warn", "error", "silent"] as const;

export type LogLevel = (typeof LOG_LEVELS)[number];

/** The structured fields of a log entry. */
type LogFields = Readonly<Record<string, string | number | boolean | undefined>>;

/** A log that drops every entry. */
export const silentLog: Log = {
  debug: ignore,
  info: ignore,
  warn: ignore,
  error: ignore,
};

function ignore(): void {
  // The entry is dropped.
}
