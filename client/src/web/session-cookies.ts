import { parseCookie, type SetCookie, stringifySetCookie } from "cookie";

import { argumentError, InvalidArgumentError } from "../base/invalid-argument.ts";
import type { Session } from "../base/session.ts";
import { sessionIdOf, Token, type TokenLike } from "../base/token.ts";
import {
  callback,
  flag,
  type OptionValidator,
  matching,
  oneOf,
} from "../options/option-validators.ts";
import { readOptions, type Schema } from "../options/read-options.ts";

/**
 * The options of the session cookie and its companions. The session cookie always has `HttpOnly`
 * and `Path=/`.
 */
export interface CookieOptions {
  /**
   * The cookie's name, of at most 256 characters. It must start with `__Host-`, and defaults to
   * `"__Host-session"`. With `domain`, it must start with `__Secure-`, and defaults to
   * `"__Secure-session"`. With `secure: false`, it must have neither prefix, and defaults to
   * `"coatcheck-session"`.
   */
  readonly name?: string;
  /**
   * Allows a `name` without a prefix, for a host that forwards only one cookie, such as `__session`.
   * A sibling subdomain or a plain-HTTP response can then set that cookie. Defaults to `false`.
   */
  readonly exactName?: boolean;
  /**
   * Shares the cookie with a domain and all its subdomains, such as `example.com` for `www` and
   * `app`. Every one of those hosts then receives the token and can replace it. By default, only
   * the host that set the cookie receives it.
   */
  readonly domain?: string;
  /**
   * Adds the `Partitioned` attribute, so that a page in another site's frame has a separate cookie
   * for each embedding site. Use it with `sameSite: "none"`. Defaults to `false`.
   */
  readonly partitioned?: boolean;
  /**
   * Set this to `false` only for development and tests over plain HTTP. It removes the `Secure`
   * attribute, and emits a process warning if `NODE_ENV` is `production`. Defaults to `true`.
   */
  readonly secure?: boolean;
  /**
   * The cookie's `SameSite` attribute. Use `"none"` for pages that other sites embed in a frame.
   * Defaults to `"lax"`.
   */
  readonly sameSite?: "lax" | "strict" | "none";
  /**
   * Return `false` for a cookie that ends when the browser closes. By default, a cookie lasts until
   * its session's absolute deadline. The cookie of a session whose attribute `coatcheck.persistent`
   * is `"false"` always ends with the browser.
   */
  readonly persistent?: (session: Session) => boolean;
  /**
   * The path of the route that calls `recover()`. The browser sends the recovery cookie only to
   * this path. Without it, no recovery cookie is set.
   */
  readonly recoveryPath?: string;
}

/** The validator for a cookie's `Domain` attribute. Browsers ignore a leading dot. */
const cookieDomain: OptionValidator<string> = matching(
  /^(?=.{1,253}$)\.?(?!-)[\da-z-]{1,63}(?<!-)(?:\.(?!-)[\da-z-]{1,63}(?<!-))*$/,
  "a lower-case domain name without a scheme or port, such as example.com",
);

/** The validator for a cookie's name, which is a token in the sense of RFC 9110, or has a colon. */
export const cookieName: OptionValidator<string> = matching(
  /^[\w!#$%&'*+.:^`|~-]{1,256}$/,
  "1 to 256 letters, digits or any of !#$%&'*+-.:^_`|~",
);

export const COOKIE: Schema<CookieOptions> = {
  name: cookieName,
  exactName: flag,
  domain: cookieDomain,
  partitioned: flag,
  secure: flag,
  sameSite: oneOf({ lax: true, strict: true, none: true }),
  persistent: callback(),
  recoveryPath: matching(
    /^\/[\w./~-]{1,255}$/,
    "a path of 2 to 256 characters that starts with / and contains only letters, digits and _./~-",
  ),
};

/**
 * The cookies of a session: its token (`session`), a CSRF token that scripts can read (`csrf`), its
 * recovery token (`recovery`), and the version that the user has just written (`version`).
 */
export type CookieKind = "session" | "csrf" | "recovery" | "version";

/** The attribute with which `coatcheck import` marks a session whose old cookie had no expiry. */
export const PERSISTENT_ATTRIBUTE = "coatcheck.persistent";

/** The life of the version cookie, in seconds. It outlasts the longest staleness bound. */
const VERSION_MAX_AGE = 60;

/** The longest life that browsers give a cookie, in seconds (RFC 6265bis, 5.5). */
const MAX_AGE_MAX = 400 * 86_400;

/** Some applications create a `SessionCookies` for each request, so warn only once. */
let hasWarned = false;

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
  /** The serialized attributes of each cookie that has been set, except for `Max-Age`. */
  readonly #attributes: Partial<Record<CookieKind, string>> = {};

  /** Throws an `InvalidArgumentError` for an option that is unknown or would weaken the cookie. */
  constructor(given: CookieOptions = {}) {
    const options = readOptions(given, COOKIE);
    const { domain, partitioned = false, secure = true } = options;
    const { sameSite = "lax", recoveryPath = "/" } = options;
    if (!secure) checkInsecure(options);
    const name = nameFor(options);
    const scope = { path: "/", ...(domain !== undefined && { domain }), partitioned };
    const session = { name, sameSite, ...scope, secure, httpOnly: true };
    const { persistent = () => true } = options;
    this.#isPersistent = (of) =>
      of.attributes.get(PERSISTENT_ATTRIBUTE) !== "false" && persistent(of);
    this.#cookies = {
      session,
      csrf: { ...session, name: `${name}-csrf`, httpOnly: false },
      version: { ...session, name: `${name}-version` },
      // The __Host- prefix requires Path=/, so this cookie uses __Secure-.
      recovery: {
        ...session,
        name: `${name.replace(/^__Host-/, "__Secure-")}-recovery`,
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
    const value = cookieValue(Token.charactersOf(token), "token");
    const maxAge = this.#isPersistent(session) ? Math.min(seconds, MAX_AGE_MAX) : undefined;
    return this.#serialize(kind, value, maxAge);
  }

  /** Returns the `Set-Cookie` value that records the version of a session after an update. */
  setVersion({ sessionId, version }: Session): string {
    return this.#serialize(
      "version",
      encodeURIComponent(`${sessionId}.${version}`),
      VERSION_MAX_AGE,
    );
  }

  /**
   * Returns the `versionHint` for validating a token, from a `Cookie` header. It is `undefined` if
   * the version cookie is missing, malformed or for another session.
   */
  readVersion(header: string | null | undefined, token: string): number | undefined {
    if (header?.includes(this.nameOf("version")) !== true) return undefined;
    const [, sessionId, version] =
      /^(.+)\.(\d{1,15})$/.exec(this.read(header, "version") ?? "") ?? [];
    return sessionId !== undefined && sessionId === sessionIdOf(token)
      ? Number(version)
      : undefined;
  }

  /** Returns the `Set-Cookie` value that deletes a cookie. */
  clear(kind: CookieKind = "session"): string {
    return this.#serialize(kind, "", 0);
  }

  #serialize(kind: CookieKind, value: string, maxAge: number | undefined): string {
    const cookie = this.#cookies[kind];
    const start = `${cookie.name}=`;
    const attributes = (this.#attributes[kind] ??= stringifySetCookie({
      ...cookie,
      value: "",
    }).slice(start.length));
    if (maxAge === undefined) return start + value + attributes;
    if (!Number.isInteger(maxAge)) throw new TypeError(`option maxAge is invalid: ${maxAge}`);
    return `${start}${value}; Max-Age=${maxAge}${attributes}`;
  }
}

/** Returns the session cookie's name, which has the strongest prefix that its attributes allow. */
function nameFor({ name, exactName, domain, secure = true }: CookieOptions): string {
  if (!secure) {
    if (name === undefined || !/^__(?:host|secure|http)-/i.test(name))
      return name ?? "coatcheck-session";
    throw new InvalidArgumentError(
      "cookie.name",
      "a name without a prefix such as __Host- or __Secure-, because cookie.secure is false",
    );
  }
  const prefix = domain === undefined ? "__Host-" : "__Secure-";
  if (name === undefined) return `${prefix}session`;
  if (name.startsWith(prefix) && name !== prefix) return name;
  if (exactName === true && !/^__host-/i.test(name)) return name;
  const because = domain === undefined ? "" : ", because cookie.domain is set";
  throw new InvalidArgumentError("cookie.name", `a name that begins with ${prefix}${because}`);
}

/** Refuses the attributes that browsers accept only with `Secure`, and warns in production. */
function checkInsecure({ partitioned, sameSite }: CookieOptions): void {
  if (partitioned === true || sameSite === "none") {
    const other = partitioned === true ? "cookie.partitioned" : 'cookie.sameSite "none"';
    throw argumentError(
      "cookie.secure",
      `Invalid cookie.secure: expected true, because browsers reject ${other} without Secure`,
    );
  }
  // eslint-disable-next-line no-restricted-syntax -- It selects a warning, and configures nothing
  if (process.env["NODE_ENV"] !== "production" || hasWarned) return;
  hasWarned = true;
  process.emitWarning(
    "Coatcheck: cookie.secure is false although NODE_ENV is production, so browsers will send session tokens over plain HTTP",
  );
}

/** Creates objects with `secure: false` that serve only plain HTTP, and so need no warning. */
export function forPlainHttp<Result>(create: () => Result): Result {
  const before = hasWarned;
  hasWarned = true;
  try {
    return create();
  } finally {
    hasWarned = before;
  }
}

/** Returns the first cookie of a name; undefined if it is missing or empty. */
export function readCookie(header: string | null | undefined, name: string): string | undefined {
  const at = header?.indexOf(name) ?? -1;
  if (typeof header !== "string" || at < 0) return undefined;
  const start = at + name.length + 1;
  const end = header.indexOf(";", start);
  let value: string | undefined = header.slice(start, end < 0 ? undefined : end);
  // Parse all cookies only if the first occurrence of the name is not a pair as browsers send it.
  const isPair = header[start - 1] === "=" && (at === 0 || header.startsWith("; ", at - 2));
  if (!isPair || value.includes("%") || value.trim() !== value) value = parseCookie(header)[name];
  return value === "" ? undefined : value;
}

/**
 * Returns the Coatcheck token from an `Authorization: Bearer` header, or `undefined` if the header
 * is missing or holds other credentials.
 */
export function readBearerToken(header: string | null | undefined): string | undefined {
  return readBearer(header, "cc1_");
}

export function readBearer(header: string | null | undefined, prefix: string): string | undefined {
  if (header?.slice(0, 7).toLowerCase() !== "bearer ") return undefined;
  const credentials = header.slice(7).trim();
  return credentials.startsWith(prefix) ? credentials : undefined;
}
