import type { FillRefusal } from "../cache/verdict.ts";

/** The totals of validations and reports since the client was created. */
export interface ValidationCounters {
  /** The number of validations that used a cached session. */
  hits: number;
  /** The number of validations that needed the authority. */
  misses: number;
  /**
   * The number of validations that the cache rejected because the session is known to have ended.
   */
  deniedFromMemory: number;
  /** The number of cache misses that returned `unavailable`. */
  unavailable: number;
  /** The number of cache misses that returned a `stale` result. */
  staleAccepts: number;
  /** The number of valid responses that could not be cached, by reason. */
  fillsRefused: Partial<Record<FillRefusal, number>>;
  /** The number of responses that were discarded as out of date or malformed, by cause. */
  discarded: Partial<Record<"too-old" | "behind" | "unusable", number>>;
  /** The number of signed sessions that filled a cache entry. */
  signedSessionsUsed: number;
  /** The number of signed sessions that were ignored, by cause. */
  signedSessionsIgnored: Partial<Record<string, number>>;
  /** The number of session activity records that were sent to the authority. */
  touchesReported: number;
  /** The number of validations that needed no report, because no touch was due yet. */
  touchesSkipped: number;
  /**
   * The number of activity records that were lost because the queue was full or the client closed.
   */
  touchesDropped: number;
  /**
   * The number of validations that the SDK rejected without calling the authority, and later
   * reported to the authority.
   */
  refusalsReported: number;
  /**
   * The number of locally rejected validations that were never reported, because the authority does
   * not accept reports or was unreachable when the client closed.
   */
  refusalsDropped: number;
  /**
   * The number of requests that had only an old store's cookie and got no session, because the
   * browser may have withheld the new cookie.
   */
  withheldCookies: number;
  /**
   * The number of new sessions without data that the express-session replacement could not save. Their
   * responses were sent without a session cookie.
   */
  unsavedSessions: number;
}

/** The counters that the web adapters increment. */
export type AdapterCounter = "withheldCookies" | "unsavedSessions";

/** The key of the client's method through which a web adapter increments a counter. */
export const COUNT = Symbol("count an event of a web adapter");

/** The key of a client's `target` in its status. It is hidden, because a service may publish that. */
export const TARGET = Symbol("target");

/** Increments a client's counter. An application's fake of the client has none. */
export function countOn(client: object, counter: AdapterCounter): void {
  (client as { [COUNT]?: (counter: AdapterCounter) => void })[COUNT]?.(counter);
}

export function createValidationCounters(): ValidationCounters {
  return {
    hits: 0,
    misses: 0,
    deniedFromMemory: 0,
    unavailable: 0,
    staleAccepts: 0,
    fillsRefused: {},
    discarded: {},
    signedSessionsUsed: 0,
    signedSessionsIgnored: {},
    touchesReported: 0,
    touchesSkipped: 0,
    touchesDropped: 0,
    refusalsReported: 0,
    refusalsDropped: 0,
    withheldCookies: 0,
    unsavedSessions: 0,
  };
}

export function countOne<K extends string>(counts: Partial<Record<K, number>>, name: K): void {
  counts[name] = (counts[name] ?? 0) + 1;
}
