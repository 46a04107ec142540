import type { SessionAuthorityError } from "./errors.js";

/**
 * The longest retry delay that the SDK honours, in ms. Without this cap, one misread response, or
 * one from an instance that has since stopped, could silence a client indefinitely.
 */
export const RETRY_AFTER_MAX_MS = 5_000;

/**
 * True if the authority is shedding load. Without a retry delay, `overloaded` comes from a transport
 * limit.
 */
export function isShed(error: SessionAuthorityError): boolean {
  return error.reason === "overloaded" && retryAfterMsOf(error) > 0;
}

/** Returns the retry delay that the authority requested, capped, in ms; 0 if it requested none. */
export function retryAfterMsOf(error: SessionAuthorityError): number {
  return Math.min(error.retryAfterMs ?? 0, RETRY_AFTER_MAX_MS);
}
