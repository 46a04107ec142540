import {
  createCipheriv,
  createDecipheriv,
  createHmac,
  type KeyObject,
  randomBytes,
} from "node:crypto";

/*
 * Encrypts bytes for one session with AES-256-GCM (S-58). The output is the nonce, the ciphertext
 * and the authentication tag.
 *
 * Random nonces are safe for only 2^32 messages per key, which a busy deployment reaches in weeks.
 * Each session therefore gets its own key, derived as the HMAC-SHA-256 of its associated data under
 * the configured key.
 */

/** The encryption keys of an authority instance. */
export interface Keyring {
  /** All keys that can decrypt, by key id. */
  readonly keys: ReadonlyMap<string, KeyObject>;
  /** The key for encrypting. If undefined, attributes are written as plaintext. */
  readonly writeKey: { readonly id: string; readonly key: KeyObject } | undefined;
}

/** The keyring that is used if encryption is not configured. */
export const NO_KEYS: Keyring = { keys: new Map(), writeKey: undefined };

/** The session that a ciphertext is bound to. */
interface Owner {
  readonly tenantId: string;
  readonly sessionId: string;
  /** True for private attributes, so that they cannot be decrypted in place of ordinary ones. */
  readonly isPrivate?: boolean | undefined;
}

const ALGORITHM = "aes-256-gcm";
const NONCE_BYTES = 12;
const TAG_BYTES = 16;

/** Encrypts bytes so that they can be decrypted only for the same tenant and session id. */
export function encrypt(key: KeyObject, owner: Owner, plain: Uint8Array): Buffer {
  const { sessionKey, associated } = deriveSessionKey(key, owner);
  const nonce = randomBytes(NONCE_BYTES);
  const cipher = createCipheriv(ALGORITHM, sessionKey, nonce).setAAD(associated);
  return Buffer.concat([nonce, cipher.update(plain), cipher.final(), cipher.getAuthTag()]);
}

/**
 * Decrypts bytes. Returns undefined if the key or the session is wrong, or the ciphertext was
 * modified.
 */
export function decrypt(key: KeyObject, owner: Owner, sealed: Buffer): Buffer | undefined {
  const { sessionKey, associated } = deriveSessionKey(key, owner);
  const nonce = sealed.subarray(0, NONCE_BYTES);
  try {
    const decipher = createDecipheriv(ALGORITHM, sessionKey, nonce, { authTagLength: TAG_BYTES });
    decipher.setAAD(associated).setAuthTag(sealed.subarray(-TAG_BYTES));
    const plain = decipher.update(sealed.subarray(NONCE_BYTES, -TAG_BYTES));
    decipher.final();
    return plain;
  } catch {
    return undefined;
  }
}

function deriveSessionKey(key: KeyObject, { tenantId, sessionId, isPrivate = false }: Owner) {
  const purpose = isPrivate ? "private attributes" : "attributes";
  // The newline is an unambiguous separator, because neither id can contain a control character.
  const associated = Buffer.from(`coatcheck ${purpose} 1\n${tenantId}\n${sessionId}`);
  return { associated, sessionKey: createHmac("sha256", key).update(associated).digest() };
}
