import { hash } from "node:crypto";

/*
 * The digests by which an audit trail counts the entries of callers and owners. An owner is one
 * caller in one tenant. `share_of` in `server/lua/lib/trail.lua` computes the same digests.
 */

/** Returns the digest of a caller. */
export function callerDigest(caller: string): string {
  return digest(caller);
}

/** Returns the digest of an entry's owner. */
export function ownerOf({ caller, tenantId }: { caller: string; tenantId: string }): string {
  return digest(`${Buffer.byteLength(caller)}:${caller}${tenantId}`);
}

function digest(text: string): string {
  return hash("sha1", text).slice(0, 16);
}
