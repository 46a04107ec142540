import {
  createCipheriv,
  createDecipheriv,
  createHmac,
  type KeyObject,
  randomBytes,
} from "node:crypto";

/*
 * Encrypts bytes for one session with AES-256-GCM (S-58): nonce, ciphertext, tag.
 *
 * Random nonces are safe for 2^32 messages under one key, which a busy deployment writes in
 * weeks. So each session has a key of its own: the HMAC-SHA-256, under the configured key, of its
 * associated data.
 */

/** The keys of a replica. */
export interface Keyring {
  /** By id. Each of them decrypts. */
  readonly keys: ReadonlyMap<string, KeyObject>;
  /** The one that encrypts; undefined: attributes are written in plain. */
  readonly writeKey: { readonly id: string; readonly key: KeyObject } | undefined;
}

/** The keyring where encryption is not configured. */
export const NO_KEYS: Keyring = { keys: new Map(), writeKey: undefined };

/** The session that a ciphertext is bound to. */
interface Owner {
  readonly tenantId: string;
  readonly sessionId: string;
}

const ALGORITHM = "aes-256-gcm";
const NONCE_BYTES = 12;
const TAG_BYTES = 16;

/** Encrypts bytes so that they open for this session alone. */
export function encrypt(key: KeyObject, owner: Owner, plain: Uint8Array): Buffer {
  const { sessionKey, associated } = bind(key, owner);
  const nonce = randomBytes(NONCE_BYTES);
  const cipher = createCipheriv(ALGORITHM, sessionKey, nonce).setAAD(associated);
  return Buffer.concat([nonce, cipher.update(plain), cipher.final(), cipher.getAuthTag()]);
}

/** Decrypts; undefined where the key or the session is another one, or a byte was changed. */
export function decrypt(key: KeyObject, owner: Owner, sealed: Buffer): Buffer | undefined {
  const { sessionKey, associated } = bind(key, owner);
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

function bind(key: KeyObject, { tenantId, sessionId }: Owner) {
  // Neither id has a control character.
  const associated = Buffer.from(`coatcheck attributes 1\n${tenantId}\n${sessionId}`);
  return { associated, sessionKey: createHmac("sha256", key).update(associated).digest() };
}
