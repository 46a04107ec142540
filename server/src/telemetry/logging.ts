import { type DestinationStream, pino } from "pino";

import type { Log } from "../base/log.js";
import { printableJson } from "../base/printable.js";
import { redact } from "../base/redact.js";

/** The levels of the log, from everything to nothing. */
export const LOG_LEVELS = ["debug", "info", "warn", "error", "silent"] as const;

/** One of `LOG_LEVELS`. */
export type LogLevel = (typeof LOG_LEVELS)[number];

/**
 * Creates a log that writes JSON lines to stderr. Stdout is reserved for the start-up output.
 *
 * The server never logs a token or a digest on purpose, but as a safeguard both are redacted from
 * each line (S-46). Control characters are escaped, so that input cannot forge a log entry (S-45).
 */
export function createLog(level: LogLevel, destination?: DestinationStream): Log {
  return pino(
    {
      level,
      base: { service: "coatcheck" },
      timestamp: pino.stdTimeFunctions.isoTime,
      formatters: { level: (label) => ({ level: label }) },
      hooks: {
        streamWrite: (line) => printableJson(redact(line)),
      },
    },
    destination ?? pino.destination({ dest: 2, sync: true }),
  );
}
