/* eslint-disable no-console -- this file intercepts the console output of libraries */
import { safeStackTrace } from "../base/error-trace.ts";
import type { Log } from "../base/log.ts";

/** Phrases that ioredis prints if it sends a password to a Redis that requires none. */
const NO_PASSWORD_WARNINGS = ["does not require a password", "no password is set"];

/**
 * Replaces the console warnings of libraries and of Node with log entries, so that stderr contains
 * only JSON. The original text is omitted, because it could contain a secret (S-46). The output of
 * the gRPC library is not intercepted, because operators request it with its own variables.
 */
export function captureConsole(log: Log): void {
  const printError = console.error.bind(console);
  console.warn = (text: unknown) => {
    write(log, String(text));
  };
  console.error = (text: unknown, ...rest: readonly unknown[]) => {
    if (String(text).startsWith("[ioredis]")) write(log, String(text));
    else printError(text, ...rest);
  };
  // Node's default listener would print each warning to stderr.
  process.removeAllListeners("warning");
  process.on("warning", (warning) => {
    log.warn(
      { at: safeStackTrace(warning) },
      "Node gave a warning; its text is omitted because it could contain a secret",
    );
  });
}

function write(log: Log, text: string): void {
  if (NO_PASSWORD_WARNINGS.some((part) => text.includes(part))) {
    log.warn(
      {},
      "Redis asks for no password although one is configured, so anyone who can reach Redis has full access; set requirepass or an ACL password in Redis",
    );
  } else {
    log.warn(
      {},
      "a library wrote a message to the console; its text is omitted because it could contain a secret",
    );
  }
}
