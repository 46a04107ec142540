import { createHmac, timingSafeEqual } from "node:crypto";

/** An HMAC key. */
export type Secret = string | Buffer;

/** Returns the HMAC-SHA-256 of a string, in base64url. */
export function sign(text: string, secret: Secret): string {
  return createHmac("sha256", secret).update(text).digest("base64url");
}

/**
 * True if `signature` (base64 or base64url) was made with one of the secrets. Compares in constant
 * time.
 */
export function isSigned(text: string, signature: string, secrets: readonly Secret[]): boolean {
  const input = Buffer.from(signature, "base64");
  return secrets.some((secret) => {
    const expected = Buffer.from(sign(text, secret), "base64");
    return input.length === expected.length && timingSafeEqual(input, expected);
  });
}
