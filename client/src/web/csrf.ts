import { randomBytes } from "node:crypto";

import {
  bytes,
  fromPredicate,
  type OptionValidator,
  listOf,
} from "../options/option-validators.ts";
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
  const site = header("sec-fetch-site");
  // A request without either header is not from a browser, so it cannot carry a victim's cookies.
  const isOwn =
    site === undefined
      ? origin === undefined || isOriginOfHost(origin, header("host"))
      : site === "same-origin" || site === "none";
  return !isOwn && !isTrusted(origin, trustedOrigins);
}

/** Returns an origin as a browser sends it, without a default port. Undefined for any other text. */
function parseOrigin(text: string): string | undefined {
  const url = URL.parse(text);
  // `url.origin` is "null" for an application's own scheme, such as capacitor://localhost.
  const origin = url && `${url.protocol}//${url.host}`;
  return origin !== null && [origin, `${origin}/`].includes(url?.href ?? "") ? origin : undefined;
}

/**
 * A proxy may add its own port to `Host`. Port 80 also fits an HTTPS origin, because a load balancer
 * before the proxy may have ended TLS. Port 443 never fits an HTTP origin.
 */
function isOriginOfHost(origin: string, host = ""): boolean {
  const url = URL.parse(origin);
  if (url === null || host === "") return false;
  return (
    url.host === host ||
    url.host === URL.parse(`${url.protocol}//${host.replace(/:80$/, "")}`)?.host
  );
}

function isTrusted(origin: string | undefined, trustedOrigins: readonly string[]): boolean {
  if (origin === undefined) return false;
  if (trustedOrigins.includes(origin)) return true;
  const parsed = parseOrigin(origin);
  return parsed !== undefined && trustedOrigins.some((each) => parseOrigin(each) === parsed);
}

export const trustedOrigin: OptionValidator<string> = fromPredicate(
  "origins without a path, such as https://app.example.com. Wildcards are not supported, so list each origin",
  (input): input is string =>
    typeof input === "string" && /^[a-z-]+:\/\/[\d.:[\]_a-z-]+$/.test(parseOrigin(input) ?? ""),
);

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
