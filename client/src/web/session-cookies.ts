import { parseCookie, type SetCookie, stringifySetCookie } from "cookie";

import type { Session } from "../base/session.js";
import { Token, type TokenLike } from "../base/token.js";
import { callback, matching, oneOf } from "../options/kinds.js";
import { readOptions, type Shape } from "../options/read-options.js";

/**
 * The options of the session cookie. It always has `Secure`, `HttpOnly` and `Path=/`, and never a
 * `Domain`.
 */
export interface CookieOptions {
  /**
   * The cookie's name, which must start with `__Host-` and have at most 64 characters. Defaults to
   * `"__Host-session"`.
   */
  readonly name?: `__Host-${string}`;
  /**
   * The cookie's `SameSite` attribute. Use `"none"` for pages that other sites embed in a frame.
   * Defaults to `"lax"`.
   */
  readonly sameSite?: "lax" | "strict" | "none";
  /**
   * Return `false` for a cookie that ends when the browser closes. By default, a cookie lasts until
   * its session's absolute deadline.
   */
  readonly persistent?: (session: Session) => boolean;
  /**
   * The path of the route that calls `recover()`. The browser sends the recovery cookie only to
   * this path. Without it, no recovery cookie is set.
   */
  readonly recoveryPath?: string;
}

/** The validators for `CookieOptions`. */
export const COOKIE: Shape<CookieOptions> = {
  name: matching(
    /^__Host-[\w.-]{1,57}$/,
    '"__Host-" followed by 1 to 57 letters, digits, underscores, dots or hyphens',
  ),
  sameSite: oneOf({ lax: true, strict: true, none: true }),
  persistent: callback(),
  recoveryPath: matching(
    /^\/[\w./~-]{1,255}$/,
    "a path of 2 to 256 characters that starts with / and contains only letters, digits and _./~-",
  ),
};

/**
 * The three cookies of a session: its token (`session`), a CSRF token that scripts can read
 * (`csrf`), and its recovery token (`recovery`).
 */
export type CookieKind = "session" | "csrf" | "recovery";

/** The longest life that browsers give a cookie, in seconds (RFC 6265bis, 5.5). */
const MAX_AGE_MAX = 400 * 86_400;

const cookieValue = matching(
  /^[\w.-]{1,256}$/,
  "a token of 1 to 256 letters, digits, underscores, dots or hyphens",
);

/**
 * Reads session cookies from a `Cookie` header and builds `Set-Cookie` values. Each method works on
 * the session token's cookie unless you pass another `kind`.
 */
export class SessionCookies {
  readonly #cookies: Readonly<Record<CookieKind, Omit<SetCookie, "value">>>;
  readonly #isPersistent: (session: Session) => boolean;

  /** Throws an `InvalidArgumentError` for an option that is unknown or would weaken the cookie. */
  constructor(given: CookieOptions = {}) {
    const options = readOptions(given, COOKIE);
    const { name = "__Host-session", sameSite = "lax", recoveryPath = "/" } = options;
    const session = { name, sameSite, path: "/", secure: true, httpOnly: true };
    this.#isPersistent = options.persistent ?? (() => true);
    this.#cookies = {
      session,
      csrf: { ...session, name: `${name}-csrf`, httpOnly: false },
      // The __Host- prefix requires Path=/, so this cookie uses __Secure-.
      recovery: {
        ...session,
        name: `${name.replace("__Host-", "__Secure-")}-recovery`,
        path: recoveryPath,
        sameSite: "strict",
      },
    };
  }

  /** Returns the name of a cookie. */
  nameOf(kind: CookieKind = "session"): string {
    return this.#cookies[kind].name;
  }

  /** Returns a cookie's value from a `Cookie` header, or `undefined` if it is missing or empty. */
  read(header: string | null | undefined, kind: CookieKind = "session"): string | undefined {
    return readCookie(header, this.nameOf(kind));
  }

  /**
   * Returns the `Set-Cookie` value that stores a token. Pass the session that was returned together
   * with the token, because `Max-Age` is computed from its timestamps.
   */
  set(token: TokenLike, session: Session, kind: CookieKind = "session"): string {
    // All three timestamps come from the session store, so this machine's clock does not matter.
    const nowMs = Math.max(session.lastSeenAtMs, session.updatedAtMs);
    const seconds = Math.ceil((session.absoluteExpiresAtMs - nowMs) / 1_000);
    return stringifySetCookie({
      ...this.#cookies[kind],
      value: cookieValue(Token.charactersOf(token), "token"),
      ...(this.#isPersistent(session) && { maxAge: Math.min(seconds, MAX_AGE_MAX) }),
    });
  }

  /** Returns the `Set-Cookie` value that deletes a cookie. */
  clear(kind: CookieKind = "session"): string {
    return stringifySetCookie({ ...this.#cookies[kind], value: "", maxAge: 0 });
  }
}

/** Returns the first cookie of a name; undefined if it is missing or empty. */
export function readCookie(header: string | null | undefined, name: string): string | undefined {
  const value = parseCookie(header ?? "")[name];
  return value === "" ? undefined : value;
}

/**
 * Returns the Coatcheck token from an `Authorization: Bearer` header, or `undefined` if the header
 * is missing or holds other credentials.
 */
export function readBearerToken(header: string | null | undefined): string | undefined {
  if (header?.slice(0, 7).toLowerCase() !== "bearer ") return undefined;
  const credentials = header.slice(7).trim();
  return credentials.startsWith("cc1_") ? credentials : undefined;
}
