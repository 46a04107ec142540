import { randomBytes } from "node:crypto";

import { bytes, type Kind, listOf } from "../options/kinds.js";
import { isSigned, sign } from "./signatures.js";

/*
 * The two defences against requests that another site makes a browser send (S-61). The first asks
 * the browser where the request came from, as Go's `http.CrossOriginProtection` does. The second is
 * the signed double-submit token of OWASP's cheat sheet on CSRF.
 */

/** True if a browser says that a page of another origin, and no trusted one, sent the request. */
export function isCrossOrigin(
  header: (name: string) => string | undefined,
  trustedOrigins: readonly string[],
): boolean {
  const origin = header("origin");
  if (origin !== undefined && trustedOrigins.includes(origin)) return false;
  const site = header("sec-fetch-site");
  if (site !== undefined) return site !== "same-origin" && site !== "none";
  // Without either header it is no browser, and has no cookies but its own.
  if (origin === undefined) return false;
  return !URL.canParse(origin) || new URL(origin).host !== header("host");
}

/** The kind of the secrets of CSRF tokens. */
export const csrfSecrets: Kind<readonly string[]> = listOf(bytes(32, 1_024), 1, 4);

/** Tokens that are good for one session: they outlast its rotations, and end with a login. */
export class CsrfTokens {
  readonly #secrets: readonly string[];

  /** Takes 1 to 4 secrets of at least 32 bytes. The first signs, and all are accepted. */
  constructor(secrets: readonly string[]) {
    this.#secrets = csrfSecrets(secrets, "secrets");
  }

  /** Makes a token. Each differs, so that the length of a compressed page tells nothing (BREACH). */
  issue(sessionId: string): string {
    const nonce = randomBytes(12).toString("base64url");
    return `${nonce}.${sign(`csrf ${sessionId} ${nonce}`, this.#secrets[0] ?? "")}`;
  }

  /** True if a value from a request is a token of this session. */
  verify(sessionId: string, given: unknown): boolean {
    if (typeof given !== "string") return false;
    const [nonce = "", signature = ""] = given.split(".", 2);
    return isSigned(`csrf ${sessionId} ${nonce}`, signature, this.#secrets);
  }
}
