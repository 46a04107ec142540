import { hash } from "node:crypto";

/*
 * Assigns sessions to partitions, and makes the digests that stand for names in keys.
 * Both stores, watch/ and the RPC layer use them.
 */

/** The number of partitions, for good: a session id carries its own. */
export const PARTITION_COUNT = 16;

/**
 * SHA-256 over length-prefixed parts, so that ("ab", "c") and ("a", "bc") differ
 * whatever the parts contain (INC-05: an ambiguous cache key).
 */
export function hashParts(...parts: readonly (string | Buffer)[]): Buffer {
  // One call on one buffer: a Hash object costs more than the hashing.
  const size = parts.reduce((sum, part) => sum + 4 + Buffer.byteLength(part), 0);
  const bytes = Buffer.allocUnsafe(size);
  let at = 0;
  for (const part of parts) {
    const length = typeof part === "string" ? bytes.write(part, at + 4) : part.copy(bytes, at + 4);
    at = bytes.writeUInt32BE(length, at) + length;
  }
  // By way of text, so that the digest lies in Node's pool and needs no allocation of its own.
  const digest = hash("sha256", bytes, "binary");
  // The pool is shared, and a part may be a secret.
  bytes.fill(0);
  return Buffer.from(digest, "binary");
}

/** The digest that stands for `parts` in a key: 16 bytes as base64url. */
export function keyDigest(...parts: readonly (string | Buffer)[]): string {
  return hashParts(...parts)
    .subarray(0, 16)
    .toString("base64url");
}

/** The partition of a subject's sessions. */
export function subjectPartition(tenantId: string, subject: string): number {
  return (hashParts(tenantId, subject)[0] ?? 0) & (PARTITION_COUNT - 1);
}

/** The partition that a session id names. The id has been parsed before. */
export function partitionOf(sessionId: string): number {
  return Number.parseInt(sessionId.slice(0, 2), 16);
}

/**
 * The number of a tenant's sessions that one partition takes, for a cap on all of them.
 *
 * A partition knows nothing of the others, so each takes a sixteenth, rounded up.
 * Subjects are spread by their hash: a tenant of many subjects gets within a few
 * percent of its cap before the first refusal, one of a few subjects less. The
 * bound that always holds is the cap rounded up to the next multiple of sixteen.
 */
export function partitionShare(tenantSessionsMax: number): number {
  return Math.ceil(tenantSessionsMax / PARTITION_COUNT);
}
