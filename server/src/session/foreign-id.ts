import { hashParts, keyDigest, PARTITION_COUNT } from "./partition.ts";
import { encodeSecret } from "./token.ts";

/*
 * Derives the values that represent an imported session's id from its previous store. That id is a
 * bearer secret. Each value is hashed with its own label, so no stored value reveals the secret of
 * the session's first token. The hash input begins with a length prefix, so no value can equal a
 * token digest, and the old id never validates as a token.
 */

/** A session id from the previous store, with its tenant. */
export interface ForeignId {
  readonly tenantId: string;
  readonly foreignId: string;
}

/** The value of an import mapping that cannot be exchanged for a session. */
export const VOID_MAPPING = "";

/** Returns the partition and key of the mapping from an old id to its imported session. */
export function exchangeMapping({ tenantId, foreignId }: ForeignId): {
  partition: number;
  mappingKey: string;
} {
  return {
    partition: hashParts("partition", tenantId, foreignId).readUInt8() % PARTITION_COUNT,
    mappingKey: keyDigest("exchange", tenantId, foreignId),
  };
}

/**
 * Returns the key of the mapping that is written together with the session, in the same partition,
 * to prevent a duplicate import.
 */
export function creationMappingKey({ tenantId, foreignId }: ForeignId, subject: string): string {
  return keyDigest("creation", tenantId, foreignId, subject);
}

/**
 * Returns the digest that an imported session stores instead of a token digest, in lower-case hex.
 */
export function foreignDigest({ tenantId, foreignId }: ForeignId): string {
  return hashParts("token", tenantId, foreignId).toString("hex");
}

/** Returns the key from which the session's first token is derived. It is never stored. */
export function foreignSecret({ tenantId, foreignId }: ForeignId): string {
  return encodeSecret(hashParts("secret", tenantId, foreignId));
}
