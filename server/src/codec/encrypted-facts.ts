import { Session } from "@coatcheck/proto";

import { decrypt, encrypt, type Keyring } from "../session/cipher.js";
import type { SessionRecord } from "../store/commands/session-record.js";
import { KeyUnavailableError } from "../store/store-error.js";
import { encodeFacts } from "./session-codec.js";

/*
 * Facts whose attributes are encrypted (S-58). They are still a `Session`, to be decoded and
 * searched without a key: one without attributes that begins with the reserved field 1000.
 *
 *   MARK · length of the field (2 bytes) · length of the key id (1) · key id · ciphertext · the rest
 *
 * The plaintext is a `Session` of attributes alone. Protobuf merges by concatenation, so a
 * validation opens facts and still decodes nothing.
 */

/** The tag of field 1000. `server/lua/lib/version.lua` knows it too. */
const MARK = Buffer.from([0xc2, 0x3e]);
/** The length is a varint of two bytes always: they count to 16 KiB, and attributes have 8. */
const FIELD_AT = 4;
const KEY_ID_AT = 5;

type Stored = Pick<SessionRecord, "sessionId" | "facts">;

/** Encrypts the attributes of plain facts, where there are any and a key to write with. */
export function sealFacts({ writeKey }: Keyring, { sessionId, facts }: Stored): Buffer {
  if (writeKey === undefined) return facts;
  const session = Session.decode(facts);
  const { tenantId, attributes } = session;
  if (attributes.size === 0) return facts;
  const plain = encodeFacts({ ...Session.create(), attributes });
  const sealed = encrypt(writeKey.key, { tenantId, sessionId }, plain);
  const length = 1 + writeKey.id.length + sealed.length;
  if (length >= 2 ** 14)
    throw new RangeError(
      `Cannot encrypt the attributes: the result has ${length} bytes, but must be below 16 KiB`,
    );
  return Buffer.concat([
    MARK,
    Buffer.from([(length & 127) | 128, length >> 7, writeKey.id.length]),
    Buffer.from(writeKey.id, "latin1"),
    sealed,
    encodeFacts({ ...session, attributes: new Map() }),
  ]);
}

/**
 * Returns stored facts with their attributes in plain; undefined where no key opens them. A caller
 * that knows the tenant saves their decoding.
 */
export function openFacts(
  { keys }: Keyring,
  { sessionId, facts }: Stored,
  knownTenantId?: string,
): Buffer | undefined {
  const keyId = keyIdOf(facts);
  if (keyId === undefined) return facts;
  const key = keys.get(keyId);
  if (key === undefined) return undefined;
  const end = FIELD_AT + (facts.readUInt8(2) & 127) + (facts.readUInt8(3) << 7);
  const rest = facts.subarray(end);
  const tenantId = knownTenantId ?? Session.decode(rest).tenantId;
  const sealed = facts.subarray(KEY_ID_AT + keyId.length, end);
  const plain = decrypt(key, { tenantId, sessionId }, sealed);
  return plain && Buffer.concat([rest, plain]);
}

/** Opens the facts of a record, or throws `KeyUnavailableError`. */
export function opened<Record extends Stored>(
  keyring: Keyring,
  record: Record,
  knownTenantId?: string,
): Record {
  const facts = openFacts(keyring, record, knownTenantId);
  if (facts === undefined) throw keyUnavailable(record);
  return facts === record.facts ? record : { ...record, facts };
}

/** The refusal of a session whose attributes no key opens. */
export function keyUnavailable({ sessionId, facts }: Stored): KeyUnavailableError {
  return new KeyUnavailableError(sessionId, keyIdOf(facts) ?? "");
}

/** Returns stored facts as they would be written now: the very same if they are, undefined if no key opens them. */
export function resealFacts(keyring: Keyring, stored: Stored): Buffer | undefined {
  const facts = openFacts(keyring, stored);
  if (facts === undefined) return undefined;
  const isCurrent = keyIdOf(stored.facts) === keyring.writeKey?.id;
  return isCurrent ? stored.facts : sealFacts(keyring, { ...stored, facts });
}

/** Names the key that facts are encrypted under; undefined where they are plain. */
export function keyIdOf(facts: Buffer): string | undefined {
  if (facts[0] !== MARK[0] || facts[1] !== MARK[1]) return undefined;
  return facts.toString("latin1", KEY_ID_AT, KEY_ID_AT + (facts[FIELD_AT] ?? 0));
}
