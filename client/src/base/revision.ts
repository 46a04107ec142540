/** The number of partitions. It never changes, because a session id names its partition. */
export const PARTITION_COUNT = 16;

/**
 * A position in one partition's revocation log. Revisions are ordered by generation and then by
 * sequence, and revisions of different partitions cannot be compared. Both numbers are below 2^53;
 * the SDK rejects a response that contains a larger one.
 */
export interface Revision {
  /** The partition, from 0 to 15. */
  readonly partition: number;
  /** The log's generation. It increases whenever Redis may have lost writes, as in a failover. */
  readonly generation: number;
  /** The sequence number, which orders the revisions of one generation. */
  readonly sequence: number;
}

/** A contiguous range of one partition's log. */
export interface RevisionRange {
  readonly fromExclusive: Revision;
  readonly through: Revision;
}

/** Compares two revisions of one partition: negative if `a` is before `b`, zero if they are equal. */
export function compareRevisions(a: Revision, b: Revision): number {
  return a.generation === b.generation ? a.sequence - b.sequence : a.generation - b.generation;
}

/** True if two revisions are equal, including their partition, or both are undefined. */
export function isSameRevision(a: Revision | undefined, b: Revision | undefined): boolean {
  return (
    a?.partition === b?.partition && a?.generation === b?.generation && a?.sequence === b?.sequence
  );
}

/** Returns the later of two revisions of one partition; `b` if there is no `a`. */
export function laterRevision(a: Revision | undefined, b: Revision): Revision {
  return a === undefined || compareRevisions(b, a) > 0 ? b : a;
}

/** Returns the partition that is encoded in a session id. The id must already be validated. */
export function partitionOf(sessionId: string): number {
  // The second character is the partition as a hex digit. This runs on every cache hit, and
  // `parseInt` is slow.
  const code = sessionId.charCodeAt(1);
  return code < 0x61 ? code - 0x30 : code - 0x61 + 10;
}
