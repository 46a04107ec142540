import type { FailureReason, SessionAuthorityError } from "../base/errors.js";
import { retryAfterMsOf } from "../base/retry-after.js";

/* Decides what follows when a batch, or one item of it, has failed (P-113). */

/** The refusals of a peer that takes no batches, such as a proxy with a list of methods. */
const NOT_TAKEN: ReadonlySet<FailureReason> = new Set<FailureReason>([
  "not-implemented",
  "caller-not-allowed",
  "invalid-field",
]);

/** The time without batches after such a refusal, in ms. It ends, as the peer may be replaced. */
const NOT_TAKEN_PAUSE_MS = 60_000;

/**
 * True if the requests of a failed batch are asked again one by one. An authority that sheds
 * load names a pause, and sheds single calls together with batches: they would only add to its
 * load. `overloaded` without a pause is a limit on the way, such as the size of a message.
 */
export function isSplitAfter(error: SessionAuthorityError): boolean {
  return error.reason !== "overloaded" || retryAfterMsOf(error) === 0;
}

/**
 * True if an item that failed is asked again alone: another replica may answer it, or it failed
 * with a neighbour's corrupt record. A refusal is its own, and would be counted twice.
 */
export function isRepeatedAfter(error: SessionAuthorityError): boolean {
  return error.retryable || error.reason === "internal";
}

/** Returns the time after a failed batch in which every request goes alone, in ms. */
export function pauseMsAfter(error: SessionAuthorityError): number {
  if (NOT_TAKEN.has(error.reason)) return NOT_TAKEN_PAUSE_MS;
  return error.reason === "rate-limited" ? retryAfterMsOf(error) : 0;
}
