import type { Session } from "../base/session.js";

/**
 * The authority's proof for the token with which a session object was validated (P-154). A request
 * holds its session object, so the proof outlasts the cache entry.
 */
export const TOKEN_PROOFS = new WeakMap<Session, string>();
