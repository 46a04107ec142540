// The schedules in which a user can be logged out without a logout, a revocation or an expiry.
// docs/reference/cookies.md lists each of them.

import type { Exchange } from "./exchange.ts";
import { GRACE_MS, type Login } from "./ledger.ts";

/** The response with a login's new token is lost or late, and the old token no longer works. */
export function isNewTokenMissing({ undelivered }: Login): boolean {
  return undelivered !== undefined && (!undelivered.hasGrace || isPastGrace(undelivered));
}

export function isPastGrace({ sinceMs }: { readonly sinceMs: number }): boolean {
  return Date.now() - sinceMs >= GRACE_MS;
}

/** A response that has just replaced or cleared the token of a logged-in browser. */
interface Overwrite {
  readonly exchange: Exchange;
  /** True if the browser's token was issued after this response's headers were written. */
  readonly isOvertaken: boolean;
  /** True if the response's token is new and belongs to no user. */
  readonly isAnonymous: boolean;
  /** True if the request had no usable cookie when it arrived. */
  readonly lacksSession: boolean;
  /** True if the request carried the old store's cookie of a session that has moved. */
  readonly hasMovedCookie: boolean;
  /** True if the browser got its token only after it had sent this request. */
  readonly isSentBeforeLogin: boolean;
  /** True if it renews a session that the requests behind the browser's token never carried. */
  readonly renewsUnrelated: boolean;
}

export const OVERWRITES: Readonly<Record<string, (overwrite: Overwrite) => boolean>> = {
  "a response is overtaken by one with a newer token": ({ isOvertaken }) => isOvertaken,

  "overlapping requests have started two sessions, and a response renews the other one": ({
    renewsUnrelated,
  }) => renewsUnrelated,

  "a request with an ended token arrives after a new login, and is refused": ({
    exchange,
    isSentBeforeLogin,
  }) =>
    isSentBeforeLogin && exchange.step.gates.includes("arrival") && exchange.reply?.status === 401,

  "a request without a usable cookie stores data": ({
    exchange,
    isAnonymous,
    hasMovedCookie,
    lacksSession,
  }) =>
    isAnonymous &&
    !hasMovedCookie &&
    lacksSession &&
    (exchange.did("write", "push", "delete", "count-visit", "grant", "save", "copy", "max-age") ||
      exchange.step.afterwards === "write"),

  "a request regenerates or rotates an anonymous session while another logs in": ({
    exchange,
    isAnonymous,
    isSentBeforeLogin,
  }) =>
    // A request that fails after its `regenerate` clears the cookie instead.
    (isAnonymous || exchange.failure !== undefined) &&
    isSentBeforeLogin &&
    exchange.did("copy", "rotate") &&
    exchange.first?.user === undefined,

  "saveUninitialized applies to a request that was sent before the login": ({
    exchange,
    isAnonymous,
    isSentBeforeLogin,
    lacksSession,
  }) => isAnonymous && isSentBeforeLogin && exchange.options.saveUninitialized && lacksSession,
};
