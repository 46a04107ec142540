/*
 * Compares positions in the revocation log, for both stores, watch/ and the RPC layer.
 * `lua/lib/base.lua` implements the same order in Redis.
 */

/**
 * A position in the revocation log of one partition. Revisions are ordered by generation and then
 * by sequence. Revisions from different partitions cannot be compared.
 *
 * Both numbers stay below 2^53. A generation is a Unix time in microseconds, which reaches 2^53 in
 * the year 2255, and larger values in requests are rejected.
 */
export interface Revision {
  readonly partition: number;
  readonly generation: number;
  readonly sequence: number;
}

/**
 * Returns a negative number if `a` is before `b`, zero if they are equal, and a positive number
 * otherwise.
 */
export function compareRevisions(a: Revision, b: Revision): number {
  return a.generation === b.generation ? a.sequence - b.sequence : a.generation - b.generation;
}

/** The later of two revisions of one partition. */
export function laterRevision(a: Revision, b: Revision): Revision {
  return compareRevisions(a, b) >= 0 ? a : b;
}
