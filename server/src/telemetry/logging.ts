import { type DestinationStream, pino } from "pino";

import type { Log } from "../base/log.js";
import { printableJson } from "../base/printable.js";
import { redact } from "../base/redact.js";

/** The levels of the log, from everything to nothing. */
export const LOG_LEVELS = ["debug", "info", "warn", "error", "silent"] as const;

/** One of `LOG_LEVELS`. */
export type LogLevel = (typeof LOG_LEVELS)[number];

/**
 * Makes a log that writes JSON lines to stderr: stdout belongs to the banner, which people
 * paste from.
 *
 * No code of ours logs a token or a digest. Should one get here all the same, it is
 * replaced in the line before it is written (S-46). An entry is one line, whatever is in
 * it: nobody can forge a second (S-45).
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
