import type { Session, ValidationReply } from "../base/session.ts";

/**
 * The authority's proof for the token with which a session object was validated (P-154). A request
 * holds its session object, so the proof outlasts the cache entry.
 */
export const TOKEN_PROOFS = new WeakMap<Session, string>();

/** A response for a delegation token has no proof, and may replace the entry of the user's token. */
export function passProofOn(replaced: Session | undefined, reply: ValidationReply): void {
  const proof = reply.tokenProof ?? (replaced && TOKEN_PROOFS.get(replaced));
  if (reply.session && proof !== undefined) TOKEN_PROOFS.set(reply.session, proof);
}
