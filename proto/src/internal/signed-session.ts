// The envelope of a signed session, which docs/protocol/signed-sessions.md specifies. The authority
// seals it and the SDK opens it.

import {
  createCipheriv,
  createDecipheriv,
  createHmac,
  type KeyObject,
  randomBytes,
  sign,
  verify,
} from "node:crypto";

export const SIGNED_SESSION_LENGTH_MAX = 4_096;
/**
 * The limit on a token and its signed session together. It leaves 2 KiB for other headers within
 * the 8 KiB of metadata that Python's gRPC accepts by default.
 */
const COMBINED_LENGTH_MAX = 4_608;

const PREFIX = "ccs1_";
const CIPHER = "aes-128-gcm";
const KEY_BYTES = 16;
const SALT_BYTES = 16;
const TAG_BYTES = 16;
const LABEL_BYTES = 4;
const TIME_BYTES = 6;
const SIGNATURE_BYTES = 64;
const SLOT_BYTES = LABEL_BYTES + KEY_BYTES + TAG_BYTES;
const SLOTS_START = SALT_BYTES + 1;
/** Each AES key encrypts one message, so the nonce can be constant. */
const NONCE = Buffer.alloc(12);
const BASE64URL = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_";
const IS_BASE64URL = Array.from({ length: 128 }, (_, code) =>
  BASE64URL.includes(String.fromCharCode(code)),
);

export interface SignedContent {
  /** The time of the session's partition when the authority read the session, in ms. */
  readonly storeTimeMs: number;
  /** An encoded `ValidateSessionResponse`. */
  readonly validation: Uint8Array;
}

/** The key with which one caller decrypts, and the label of its slot. */
export interface Recipient {
  readonly secret: KeyObject;
  readonly label: number;
}

/** A recipient, with the authority's public key. */
export interface Reader extends Recipient {
  readonly publicKey: KeyObject;
}

interface SealOptions {
  readonly privateKey: KeyObject;
  readonly recipients: readonly Recipient[];
  /** The result of `signedSessionLengthMax` for the token. */
  readonly lengthMax?: number;
}

export function recipientOf(secret: KeyObject): Recipient {
  return { secret, label: createHmac("sha256", secret).update("label").digest().readUInt32BE() };
}

/** True if a string has the prefix, a possible length and the alphabet of a signed session. */
export function hasSignedSessionShape(text: string): boolean {
  if (text.length > SIGNED_SESSION_LENGTH_MAX || !text.startsWith(PREFIX)) return false;
  // V8 retains the last string that a regular expression matched.
  for (let index = PREFIX.length; index < text.length; index += 1) {
    if (IS_BASE64URL[text.charCodeAt(index)] !== true) return false;
  }
  return true;
}

/** The most characters that a signed session may have beside a token of this length. */
export function signedSessionLengthMax(tokenLength: number): number {
  return Math.min(SIGNED_SESSION_LENGTH_MAX, COMBINED_LENGTH_MAX - tokenLength);
}

/** Encrypts and signs the content for one token. Returns undefined if the result is too long. */
export function sealSignedSession(
  { storeTimeMs, validation }: SignedContent,
  tokenDigest: Uint8Array,
  { privateKey, recipients, lengthMax = SIGNED_SESSION_LENGTH_MAX }: SealOptions,
): string | undefined {
  const contentBytes = TIME_BYTES + validation.length + TAG_BYTES;
  const bytes = SLOTS_START + recipients.length * SLOT_BYTES + contentBytes + SIGNATURE_BYTES;
  if (PREFIX.length + Math.ceil((4 * bytes) / 3) > lengthMax) return undefined;
  const [salt, contentKey] = [randomBytes(SALT_BYTES), randomBytes(KEY_BYTES)];
  const slots = recipients.flatMap(({ secret, label }) => [
    bigEndian(label, LABEL_BYTES),
    encrypt(wrappingKey(secret, salt), contentKey),
  ]);
  const content = Buffer.concat([bigEndian(storeTimeMs, TIME_BYTES), validation]);
  const count = bigEndian(recipients.length, 1);
  const body = Buffer.concat([salt, count, ...slots, encrypt(contentKey, content)]);
  const signature = sign("sha256", signedBytes(tokenDigest, body), {
    key: privateKey,
    dsaEncoding: "ieee-p1363",
  });
  return PREFIX + Buffer.concat([body, signature]).toString("base64url");
}

/**
 * Decrypts an untrusted string, and verifies that the authority has signed it for this token.
 * Returns `no-key` if it has no slot for any of the readers.
 */
export function openSignedSession<Key extends Reader>(
  text: string,
  tokenDigest: Uint8Array,
  readers: readonly Key[],
): (SignedContent & { readonly reader: Key }) | "malformed" | "no-key" {
  if (!hasSignedSessionShape(text)) return "malformed";
  const bytes = Buffer.from(text.slice(PREFIX.length), "base64url");
  const body = bytes.subarray(0, -SIGNATURE_BYTES);
  const slotsEnd = SLOTS_START + (body[SALT_BYTES] ?? 0) * SLOT_BYTES;
  if (body.length < slotsEnd + TIME_BYTES + TAG_BYTES) return "malformed";
  for (let slot = SLOTS_START; slot < slotsEnd; slot += SLOT_BYTES) {
    const reader = readers.find(({ label }) => label === body.readUInt32BE(slot));
    if (reader === undefined) continue;
    // Decrypt first, because that rejects a damaged value at a fraction of a signature's cost.
    const key = wrappingKey(reader.secret, body.subarray(0, SALT_BYTES));
    const contentKey = decrypt(key, body.subarray(slot + LABEL_BYTES, slot + SLOT_BYTES));
    const content = contentKey && decrypt(contentKey, body.subarray(slotsEnd));
    if (content === undefined) return "malformed";
    const verifier = { key: reader.publicKey, dsaEncoding: "ieee-p1363" } as const;
    const signature = bytes.subarray(-SIGNATURE_BYTES);
    if (!verify("sha256", signedBytes(tokenDigest, body), verifier, signature)) return "malformed";
    const storeTimeMs = content.readUIntBE(0, TIME_BYTES);
    return { storeTimeMs, validation: content.subarray(TIME_BYTES), reader };
  }
  return "no-key";
}

function signedBytes(tokenDigest: Uint8Array, body: Buffer): Buffer {
  return Buffer.concat([Buffer.from(PREFIX), tokenDigest, body]);
}

/** A key for each message, because random nonces are safe for only 2^32 messages under one key. */
function wrappingKey(secret: KeyObject, salt: Buffer): Buffer {
  return createHmac("sha256", secret).update(salt).digest().subarray(0, KEY_BYTES);
}

function encrypt(key: Buffer, plain: Buffer): Buffer {
  const cipher = createCipheriv(CIPHER, key, NONCE);
  return Buffer.concat([cipher.update(plain), cipher.final(), cipher.getAuthTag()]);
}

function decrypt(key: Buffer, sealed: Buffer): Buffer | undefined {
  try {
    const decipher = createDecipheriv(CIPHER, key, NONCE, { authTagLength: TAG_BYTES });
    decipher.setAuthTag(sealed.subarray(-TAG_BYTES));
    const plain = decipher.update(sealed.subarray(0, -TAG_BYTES));
    decipher.final();
    return plain;
  } catch {
    return undefined;
  }
}

function bigEndian(value: number, length: number): Buffer {
  const bytes = Buffer.alloc(length);
  bytes.writeUIntBE(value, 0, length);
  return bytes;
}
