import { Session } from "@coatcheck/proto";

import { decrypt, encrypt, type Keyring } from "../../session/cipher.ts";
import type { SessionRecord } from "../commands/session-record.ts";
import { KeyUnavailableError } from "../store-error.ts";
import { encodeSessionData } from "./session-codec.ts";

/*
 * Encrypts the attributes inside a session's stored data, its `data` (S-58). The result is still a
 * valid `Session` message, so it can be decoded and searched without a key. It has no attributes,
 * and begins with the reserved field 1000:
 *
 *   CIPHERTEXT_TAG · field length (varint) · key id length (1 byte) · key id · ciphertext · other fields
 *
 * The plaintext is a `Session` that contains only the attributes. Concatenating protobuf messages
 * merges them, so a validation can decrypt the attributes without decoding anything. Private
 * attributes are stored apart from the `data`, in the same format.
 */

/** The protobuf tag of field 1000. It must match `server/lua/lib/version.lua`. */
const CIPHERTEXT_TAG = Buffer.from([0xc2, 0x3e]);

interface StoredData extends Pick<SessionRecord, "sessionId" | "data"> {
  /** True if `data` holds the session's private attributes. */
  readonly isPrivate?: boolean;
}

/** Returns the private attributes of a record or command for the functions here, if it has any. */
export function privateDataOf({
  sessionId,
  privateData,
}: Pick<SessionRecord, "sessionId" | "privateData">): StoredData | undefined {
  return privateData && { sessionId, data: privateData, isPrivate: true };
}

/**
 * Encrypts the attributes in the session data. Returns the data unchanged if it has no attributes
 * or there is no write key.
 */
export function encryptSessionData(
  { writeKey }: Keyring,
  { sessionId, data, isPrivate }: StoredData,
): Buffer {
  if (writeKey === undefined) return data;
  const session = Session.decode(data);
  const { tenantId, attributes } = session;
  if (attributes.size === 0) return data;
  const plain = encodeSessionData({ ...Session.create(), attributes });
  const sealed = encrypt(writeKey.key, { tenantId, sessionId, isPrivate }, plain);
  const length = 1 + writeKey.id.length + sealed.length;
  // Older authority instances expect two bytes here, even if one would be enough.
  const rest = length < 2 ** 14 ? [length >> 7] : [((length >> 7) & 127) | 128, length >> 14];
  return Buffer.concat([
    CIPHERTEXT_TAG,
    Buffer.from([(length & 127) | 128, ...rest, writeKey.id.length]),
    Buffer.from(writeKey.id, "latin1"),
    sealed,
    encodeSessionData({ ...session, attributes: new Map() }),
  ]);
}

/**
 * Returns the session data with its attributes decrypted, or undefined if no key decrypts them.
 * Passing `knownTenantId` avoids decoding the data to find the tenant.
 */
export function decryptSessionData(
  { keys }: Keyring,
  { sessionId, data, isPrivate }: StoredData,
  knownTenantId?: string,
): Buffer | undefined {
  const keyId = keyIdOf(data);
  if (keyId === undefined) return data;
  const key = keys.get(keyId);
  if (key === undefined) return undefined;
  const start = fieldStart(data);
  let end = start;
  for (let at = 2; at < start; at += 1) end += (data.readUInt8(at) & 127) << (7 * (at - 2));
  const rest = data.subarray(end);
  const tenantId = knownTenantId ?? Session.decode(rest).tenantId;
  const sealed = data.subarray(start + 1 + keyId.length, end);
  const plain = decrypt(key, { tenantId, sessionId, isPrivate }, sealed);
  return plain && Buffer.concat([rest, plain]);
}

/** Returns the record with its attributes decrypted, or throws `KeyUnavailableError`. */
export function decryptRecord<Record extends StoredData>(
  keyring: Keyring,
  record: Record,
  knownTenantId?: string,
): Record {
  const data = decryptSessionData(keyring, record, knownTenantId);
  if (data === undefined) throw keyUnavailable(record);
  return data === record.data ? record : { ...record, data };
}

/** Creates the error for a session whose attributes cannot be decrypted. */
export function keyUnavailable({ sessionId, data }: StoredData): KeyUnavailableError {
  return new KeyUnavailableError(sessionId, keyIdOf(data) ?? "");
}

/**
 * Re-encrypts session data for the current write key, or decrypts it if there is none. Returns the
 * same buffer if no change is needed, and undefined if the data cannot be decrypted.
 */
export function reencryptSessionData(keyring: Keyring, stored: StoredData): Buffer | undefined {
  const data = decryptSessionData(keyring, stored);
  if (data === undefined) return undefined;
  const isCurrent = keyIdOf(stored.data) === keyring.writeKey?.id;
  return isCurrent ? stored.data : encryptSessionData(keyring, { ...stored, data });
}

/** Returns the id of the key that encrypted the attributes, or undefined if they are plaintext. */
export function keyIdOf(data: Buffer): string | undefined {
  if (data[0] !== CIPHERTEXT_TAG[0] || data[1] !== CIPHERTEXT_TAG[1]) return undefined;
  const start = fieldStart(data);
  return data.toString("latin1", start + 1, start + 1 + (data[start] ?? 0));
}

/** Returns the offset after the field length, which has two or three bytes. */
function fieldStart(data: Buffer): number {
  return (data[3] ?? 0) < 128 ? 4 : 5;
}
