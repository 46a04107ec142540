import { hash } from "node:crypto";

/*
 * Assigns sessions to partitions, and computes the digests that replace names in storage keys. Both
 * stores, watch/ and the RPC layer use these functions.
 */

/**
 * The number of partitions. It can never change, because every session id encodes its partition.
 */
export const PARTITION_COUNT = 16;

/**
 * SHA-256 over length-prefixed parts, so that ("ab", "c") and ("a", "bc") differ
 * whatever the parts contain (INC-05: an ambiguous cache key).
 */
export function hashParts(...parts: readonly (string | Buffer)[]): Buffer {
  // Get the digest as a string, so that Buffer.from can use Node's buffer pool instead of a new
  // allocation.
  return Buffer.from(digestOf(parts, "binary"), "binary");
}

/** Returns the digest of `hashParts` as a string. */
export function digestOf(parts: readonly (string | Buffer)[], encoding: BufferEncoding): string {
  // A length below 128 is the same byte in UTF-8, so short strings need no buffer.
  let text = "";
  for (const part of parts) {
    if (typeof part !== "string") return digestInBuffer(parts, encoding);
    const length = Buffer.byteLength(part);
    if (length >= 128) return digestInBuffer(parts, encoding);
    text += String.fromCharCode(0, 0, 0, length) + part;
  }
  return hash("sha256", text, encoding);
}

function digestInBuffer(parts: readonly (string | Buffer)[], encoding: BufferEncoding): string {
  // Hash one buffer in a single call, because creating a Hash object costs more than the hashing.
  const size = parts.reduce((sum, part) => sum + 4 + Buffer.byteLength(part), 0);
  const bytes = Buffer.allocUnsafe(size);
  let at = 0;
  for (const part of parts) {
    const length = typeof part === "string" ? bytes.write(part, at + 4) : part.copy(bytes, at + 4);
    at = bytes.writeUInt32BE(length, at) + length;
  }
  const digest = hash("sha256", bytes, encoding);
  // Wipe the input, because it lives in the shared buffer pool and may contain a secret.
  bytes.fill(0);
  return digest;
}

/** Returns the digest that represents `parts` in a storage key: 16 bytes, encoded as base64url. */
export function keyDigest(...parts: readonly (string | Buffer)[]): string {
  return hashParts(...parts).toString("base64url", 0, 16);
}

/** Returns the digest that represents a label of one tenant and client id in a storage key. */
export function labelDigest(
  { tenantId, clientId }: { readonly tenantId: string; readonly clientId: string },
  label: string,
): string {
  return keyDigest("label", tenantId, clientId, label);
}

export function subjectPartition(tenantId: string, subject: string): number {
  return digestOf([tenantId, subject], "binary").charCodeAt(0) & (PARTITION_COUNT - 1);
}

/**
 * Returns the partition that is encoded in a session id. The id must already have been validated.
 */
export function partitionOf(sessionId: string): number {
  return Number.parseInt(sessionId.slice(0, 2), 16);
}

/** Returns a partition's item from a list that has one for each partition. */
export function partitionAt<Item>(items: readonly Item[], partition: number): Item {
  const item = items[partition];
  if (item === undefined) {
    throw new RangeError(`Cannot use partition ${partition}: it must be below ${PARTITION_COUNT}`);
  }
  return item;
}

/**
 * Returns each partition's share of a tenant's session limit.
 *
 * Partitions are independent, so each allows a sixteenth of the limit, rounded up. Subjects are
 * spread by hash. A tenant with many subjects gets within a few percent of its limit before the
 * first rejection, while one with few subjects is rejected earlier. The total never exceeds the
 * limit rounded up to a multiple of sixteen.
 */
export function partitionShare(tenantSessionsMax: number): number {
  return Math.ceil(tenantSessionsMax / PARTITION_COUNT);
}
