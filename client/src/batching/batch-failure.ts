import type { FailureReason, SessionAuthorityError } from "../base/errors.js";
import { retryAfterMsOf } from "../base/retry-after.js";

/*
 * Decides how to proceed when a batch, or one of its items, has failed (P-113).
 */

/**
 * The failure reasons of a peer that does not accept batches, such as a proxy with a method
 * allowlist.
 */
const NOT_TAKEN: ReadonlySet<FailureReason> = new Set<FailureReason>([
  "not-implemented",
  "caller-not-allowed",
  "invalid-field",
]);

/**
 * How long batching is suspended after such a failure, in ms. It resumes because the peer may
 * change.
 */
const NOT_TAKEN_PAUSE_MS = 60_000;

/**
 * True if the items of a failed batch should be retried individually. An authority that sheds load
 * sends a retry delay and rejects single calls too, so retries would only add load. `overloaded`
 * without a delay comes from a transport limit, such as the message size.
 */
export function isSplitAfter(error: SessionAuthorityError): boolean {
  return error.reason !== "overloaded" || retryAfterMsOf(error) === 0;
}

/**
 * True if a failed item should be retried by itself: another authority instance may succeed, or
 * another item's corrupt record may have caused the failure. A rejection of the item itself is not
 * retried, because it would be counted twice.
 */
export function isRepeatedAfter(error: SessionAuthorityError): boolean {
  return error.retryable || error.reason === "internal";
}

/** Returns how long batching is suspended after a failed batch, in ms. */
export function pauseMsAfter(error: SessionAuthorityError): number {
  if (NOT_TAKEN.has(error.reason)) return NOT_TAKEN_PAUSE_MS;
  return error.reason === "rate-limited" ? retryAfterMsOf(error) : 0;
}
