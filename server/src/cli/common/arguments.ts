import { InvalidArgumentError } from "commander";

import { parseDuration } from "../../base/duration.ts";
import { InstantError, parseInstant } from "../../base/instant.ts";
import { isTenantId, TENANT_ID_BOUND } from "../../configuration/values.ts";
import { paragraphs } from "./help.ts";

export const INSTANT_HELP = paragraphs(
  "An <instant> is a date such as 2026-01-31T12:00:00Z, or a duration such as 2h, which means " +
    "that long ago. Without a time zone, 2026-01-31 is midnight UTC, and every other form, such " +
    "as 2026-01-31 00:00, is local time. The command prints a date in UTC on standard error, so " +
    "that you can check how it was interpreted.",
);

/** The phrase that `--confirm` takes. */
export const CONFIRMATION = "revoke all sessions";

/** The last instant of the year 9999, which is the limit of a protobuf Timestamp. */
const LATEST_MS = 253_402_300_799_999;

/** Parses an option whose value is an absolute time or a duration before now. */
export function parseTimeArgument(
  text: string,
): { readonly agoMs: number } | { readonly atMs: number } {
  // A bare 0 can mean 1970 as well as now.
  const agoMs = text.trim() === "0" ? NaN : parseDuration(text.replace(/ ago$/i, ""));
  if (agoMs >= 0) return { agoMs };
  try {
    const { atMs } = parseInstant(text);
    if (atMs < 0 || atMs > LATEST_MS) throw new InstantError("is before 1970 or after 9999");
    return { atMs };
  } catch (error) {
    if (!(error instanceof InstantError)) throw error;
    throw new InvalidArgumentError(
      `${error.message} You can also pass a duration, such as 5m for five minutes ago.`,
    );
  }
}

/** Prints how a time option was interpreted, so that the operator can check it. */
export function echoInstant(option: string, atMs: number): void {
  process.stderr.write(`${option} is ${new Date(atMs).toISOString()}\n`);
}

export function parseWholeNumber(text: string, max: number): number {
  const number = /^\d+$/.test(text.trim()) ? Number(text) : NaN;
  if (number >= 1 && number <= max) return number;
  throw new InvalidArgumentError(`Use whole numbers from 1 to ${max}.`);
}

export function tenantArgument(text: string): string {
  if (isTenantId(text)) return text;
  throw new InvalidArgumentError(`It must be ${TENANT_ID_BOUND}.`);
}

/** Removes the white space around a pasted session id. */
export function sessionIdArgument(text: string): string {
  return text.trim();
}

export function parseCount(text: string): number {
  const count = Number(text);
  if (!Number.isInteger(count) || count < 1 || count > 100_000) {
    throw new InvalidArgumentError("It must be a whole number from 1 to 100000.");
  }
  return count;
}

/**
 * Rejects an empty value, such as an unset shell variable, which as a filter would match all
 * sessions.
 */
export function parseNonEmpty(text: string): string {
  if (text === "") throw new InvalidArgumentError("It must not be empty.");
  return text;
}

/** Parses an option whose value is a duration, and returns milliseconds. */
export function durationArgument(text: string): number {
  const millis = parseDuration(text);
  if (Number.isNaN(millis)) {
    throw new InvalidArgumentError("It must be a duration with a unit, such as 30s, 15m or 1h30m.");
  }
  return millis;
}
