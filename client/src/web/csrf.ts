import { randomBytes } from "node:crypto";

import { bytes, type OptionValidator, listOf } from "../options/option-validators.ts";
import { isSigned, sign } from "./signatures.ts";

/*
 * The two defences against cross-site request forgery (S-61). The first checks the browser's origin
 * headers, like Go's `http.CrossOriginProtection`. The second is the signed double-submit token
 * from the OWASP CSRF cheat sheet.
 */

/**
 * Returns `true` if the `Sec-Fetch-Site` or `Origin` header shows that a browser sent the request
 * from another origin that is not in `trustedOrigins`. `header` must return a request header by its
 * lower-case name.
 */
export function isCrossOrigin(
  header: (name: string) => string | undefined,
  trustedOrigins: readonly string[],
): boolean {
  const origin = header("origin");
  if (origin !== undefined && trustedOrigins.includes(origin)) return false;
  const site = header("sec-fetch-site");
  if (site !== undefined) return site !== "same-origin" && site !== "none";
  // A request without either header is not from a browser, so it cannot carry a victim's cookies.
  if (origin === undefined) return false;
  return !URL.canParse(origin) || new URL(origin).host !== header("host");
}

/** True for the methods that must not change state. */
export function isSafeMethod(method: string): boolean {
  return method === "GET" || method === "HEAD" || method === "OPTIONS";
}

export const csrfSecrets: OptionValidator<readonly string[]> = listOf(bytes(32, 1_024), 1, 4);

/**
 * Issues and verifies CSRF tokens that are bound to a session id. A CSRF token stays valid when the
 * session token is rotated. It becomes invalid at a login, because a login changes the session id.
 */
export class CsrfTokens {
  readonly #secrets: readonly string[];

  /**
   * Takes 1 to 4 secrets of 32 to 1,024 bytes. The first signs new tokens, and tokens signed with
   * any of them are accepted. Throws an `InvalidArgumentError` for invalid secrets.
   */
  constructor(secrets: readonly string[]) {
    this.#secrets = csrfSecrets(secrets, "secrets");
  }

  /**
   * Returns a new CSRF token for the session. Every token is different, which prevents compression
   * attacks such as BREACH.
   */
  issue(sessionId: string): string {
    const nonce = randomBytes(12).toString("base64url");
    return `${nonce}.${sign(`csrf ${sessionId} ${nonce}`, this.#secrets[0] ?? "")}`;
  }

  /** Returns `true` if `given`, which may be untrusted input, is a CSRF token for this session. */
  verify(sessionId: string, given: unknown): boolean {
    if (typeof given !== "string") return false;
    const [nonce = "", signature = ""] = given.split(".", 2);
    return isSigned(`csrf ${sessionId} ${nonce}`, signature, this.#secrets);
  }
}
