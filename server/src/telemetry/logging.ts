import { type DestinationStream, pino } from "pino";

import { safeStackTrace } from "../base/error-trace.ts";
import type { Log, LogLevel } from "../base/log.ts";
import { printableJson, redact } from "../base/sanitize.ts";
import { captureConsole } from "./library-console.ts";
import { prepareFatalOutput, stderr } from "./output.ts";

/**
 * Creates the log of a process, on stderr, and sends the console output of libraries there too.
 * Stdout is reserved for the start-up output.
 */
export function createProcessLog(level: LogLevel): Log {
  const log = createLog(level, stderr);
  stderr.onDropped = (dropped) => {
    log.error({ dropped }, "log lines were dropped because stderr did not accept them");
  };
  captureConsole(log);
  return log;
}

/**
 * Logs each error that is not caught, and calls `stop`, because the state of the process is then
 * unknown. The error's message is not logged, because it could contain a secret (S-44).
 */
export function stopOnUncaught(log: Log, stop: () => void): void {
  for (const event of ["uncaughtException", "unhandledRejection"] as const) {
    process.on(event, (error: unknown) => {
      prepareFatalOutput();
      log.error(
        { event, at: safeStackTrace(error) },
        "stopping: an error was not caught. This is a bug; please report it with this log record",
      );
      stop();
    });
  }
}

/**
 * Creates a log that writes JSON lines.
 *
 * The server never logs a token or a digest on purpose, but as a safeguard both are redacted from
 * each line (S-46). Control characters are escaped, so that input cannot forge a log entry (S-45).
 */
export function createLog(level: LogLevel, destination: DestinationStream): Log {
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
    destination,
  );
}
