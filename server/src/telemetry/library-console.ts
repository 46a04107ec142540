/* eslint-disable no-console -- the console is taken from the libraries here, and nothing is printed */
import { traceOf } from "../base/error-trace.js";
import type { Log } from "../base/log.js";

/** Words that the driver of Redis prints of a server that asks for no password. */
const NO_PASSWORD_ASKED = ["does not require a password", "no password is set"];

/**
 * Takes what libraries print to the console, and the warnings of Node about them, so that stderr
 * has nothing but our log. Their texts are left out: nobody vouches for what is in them (S-46).
 * The gRPC library is let alone, as it prints what its own variables ask for.
 */
export function takeConsole(log: Log): void {
  const printError = console.error.bind(console);
  console.warn = (text: unknown) => {
    write(log, String(text));
  };
  console.error = (text: unknown, ...rest: readonly unknown[]) => {
    if (String(text).startsWith("[ioredis]")) write(log, String(text));
    else printError(text, ...rest);
  };
  // Node's own listener prints them.
  process.removeAllListeners("warning");
  process.on("warning", (warning) => {
    log.warn(
      { at: traceOf(warning) },
      "Node gave a warning; its text is omitted because it could contain a secret",
    );
  });
}

function write(log: Log, text: string): void {
  if (NO_PASSWORD_ASKED.some((part) => text.includes(part))) {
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
