import { createCipheriv, createDecipheriv, hkdfSync, randomBytes } from "node:crypto";

import type { Secret } from "../web/signatures.ts";

/*
 * A session's id in the old store is a credential there, and every service that validates a session
 * receives its attributes. The id is therefore stored encrypted with the application's secret.
 */

const NONCE_BYTES = 12;
const TAG_BYTES = 16;

/** Encrypts an id with the first secret. */
export function seal(id: string, [secret = ""]: readonly Secret[]): string {
  const nonce = randomBytes(NONCE_BYTES);
  const cipher = createCipheriv("aes-256-gcm", keyOf(secret), nonce);
  const parts = [nonce, cipher.update(id), cipher.final(), cipher.getAuthTag()];
  return Buffer.concat(parts).toString("base64url");
}

/** Decrypts an id. Returns undefined if none of the secrets fits. */
export function unseal(sealed: string, secrets: readonly Secret[]): string | undefined {
  const bytes = Buffer.from(sealed, "base64url");
  for (const secret of secrets) {
    try {
      const nonce = bytes.subarray(0, NONCE_BYTES);
      const options = { authTagLength: TAG_BYTES };
      const cipher = createDecipheriv("aes-256-gcm", keyOf(secret), nonce, options);
      cipher.setAuthTag(bytes.subarray(-TAG_BYTES));
      const parts = [cipher.update(bytes.subarray(NONCE_BYTES, -TAG_BYTES)), cipher.final()];
      return Buffer.concat(parts).toString();
    } catch {
      // The id was sealed with another secret.
    }
  }
  return undefined;
}

function keyOf(secret: Secret): Buffer {
  return Buffer.from(hkdfSync("sha256", secret, "", "coatcheck express-session id", 32));
}
