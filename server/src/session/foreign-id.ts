import { hashParts, keyDigest, PARTITION_COUNT } from "./partition.js";
import { encodeSecret } from "./token.js";

/*
 * Derives all that stands for the id which a session had in another store. That id is a bearer
 * secret. Each value is a hash under a label of its own, so none of those that are stored leads to
 * the secret of the first token. And as the hashed bytes begin with a length, none is the digest
 * of a token: the old id never validates.
 */

/** An old id within its tenant. */
export interface ForeignId {
  readonly tenantId: string;
  readonly foreignId: string;
}

/** The content of an import mapping that buys nothing. */
export const VOID = "";

/** The place of the mapping that leads from an old id alone to its session. */
export function exchangeMapping({ tenantId, foreignId }: ForeignId): {
  partition: number;
  ticket: string;
} {
  return {
    partition: hashParts("partition", tenantId, foreignId).readUInt8() % PARTITION_COUNT,
    ticket: keyDigest("exchange", tenantId, foreignId),
  };
}

/** The mapping that is written with the session, in its partition, so that it is created once. */
export function creationMappingKey({ tenantId, foreignId }: ForeignId, subject: string): string {
  return keyDigest("creation", tenantId, foreignId, subject);
}

/** The digest that an imported session has in place of its token's, lower-case hex. */
export function foreignDigest({ tenantId, foreignId }: ForeignId): string {
  return hashParts("token", tenantId, foreignId).toString("hex");
}

/** The key from which the first token is derived. It is never stored. */
export function foreignSecret({ tenantId, foreignId }: ForeignId): string {
  return encodeSecret(hashParts("secret", tenantId, foreignId));
}
