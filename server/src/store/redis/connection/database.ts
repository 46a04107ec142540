import type { Redis } from "ioredis";

import { DATABASE_ADVICE, failureReason } from "./failure-reason.ts";

/** Redis cannot serve the database that the URL names: a configuration error, so a `RangeError`. */
export class DatabaseError extends RangeError {
  override readonly name = "DatabaseError";
  /** `failureReason` reads it by name for the log, like the code of a Redis error. */
  readonly code = "SELECT_REFUSED";

  constructor(cause: string) {
    super(`SELECT_REFUSED: cannot use the database in the Redis URL: ${cause}. ${DATABASE_ADVICE}`);
  }
}

/**
 * Makes every connection attempt fail unless Redis confirms its SELECT.
 *
 * ioredis only emits a failed SELECT as an `error` event, and then declares the connection ready,
 * in database 0. It emits the event inside its handshake, so a listener that throws aborts the
 * handshake: the driver emits the thrown error, closes the socket and retries with backoff.
 */
export function requireDatabase(client: Redis, database: number): void {
  if (database === 0) return;
  client.prependListener("error", (error: Error & { command?: { name?: string } }) => {
    if (client.status !== "connect") return;
    // A timeout error does not identify its command, so assume that it was the SELECT.
    if (error.command?.name !== "select" && error.message !== "Command timed out") return;
    const code = failureReason(error);
    if (code === "NOPERM" || code === "ERR") throw new DatabaseError(causeOf(error, database));
    throw Object.assign(new Error(`Cannot select database ${database}: ${code}`), { code });
  });
}

function causeOf({ message }: Error, database: number): string {
  if (message.startsWith("NOPERM")) return `the Redis user lacks +select for database ${database}`;
  if (message.includes("out of range"))
    return `database ${database} is out of range for the Redis setting "databases"`;
  if (message.includes("cluster mode")) return "Redis in cluster mode has only database 0";
  return "SELECT is disabled on this Redis";
}
