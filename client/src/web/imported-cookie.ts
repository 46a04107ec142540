import { stringifySetCookie } from "cookie";

import { listOf, name } from "../options/option-validators.ts";
import type { CookieOptions } from "./session-cookies.ts";
import { isSigned, type Secret } from "./signatures.ts";

/** Describes the cookie of the session store that you are migrating from. */
export interface ImportedCookie {
  /** The name of the old cookie, such as `connect.sid`. */
  readonly name: string;
  /**
   * Extracts the old session id from the cookie's value. Returns `undefined` if the value is
   * forged.
   */
  readonly idOf: (value: string) => string | undefined;
  /**
   * Set this to `true` while the old store is still in use, so that the adapter does not clear its
   * cookie after the exchange. Defaults to `false`.
   */
  readonly keep?: boolean;
  /**
   * The `Domain` attribute of the old cookie, if it has one. The adapter needs it to clear the
   * cookie. If several hosts share the login, also set `cookie.domain`, which is the default here.
   */
  readonly domain?: string;
}

/**
 * Returns the adapter's `imported` option for the `connect.sid` cookie of express-session, which
 * connect-redis also uses. Pass express-session's `secret` option: one secret or up to 16.
 */
export function expressSessionCookie(secret: string | readonly string[]): ImportedCookie {
  const secrets = listOf(name, 1, 16)([secret].flat(), "secret");
  return { name: "connect.sid", idOf: (value) => unsignedId(value, secrets) };
}

/** Returns the id in an express-session cookie, if one of the secrets has signed it. */
export function unsignedId(value: string, secrets: readonly Secret[]): string | undefined {
  const dot = value.lastIndexOf(".");
  const id = value.slice(2, dot);
  return value.startsWith("s:") && isSigned(id, value.slice(dot + 1), secrets) ? id : undefined;
}

/**
 * Returns the `Set-Cookie` values that delete the old store's cookie. A request does not show a
 * cookie's attributes, so there is a value for each scope that the old cookie may have. If no
 * domain is configured, these include the domains of `host`.
 */
export function clearImported(
  imported: ImportedCookie,
  cookie: CookieOptions = {},
  host = "",
): string[] {
  const { secure = true, partitioned = false, sameSite } = cookie;
  const cleared = { name: imported.name, value: "", path: "/", secure, maxAge: 0 };
  const domains =
    (imported.domain ?? cookie.domain) === undefined
      ? [undefined, ...domainsOf(host)]
      : new Set([imported.domain ?? cookie.domain, imported.domain]);
  return [...new Set([false, partitioned])].flatMap((isPartitioned) =>
    [...domains].map((domain) =>
      stringifySetCookie({
        ...cleared,
        ...(domain !== undefined && { domain }),
        // In another site's frame, browsers ignore a cookie without this attribute.
        ...(sameSite === "none" && { sameSite }),
        partitioned: isPartitioned,
      }),
    ),
  );
}

/** Returns up to three parent domains of a `Host` header, and none for an IP address. */
function domainsOf(host: string): string[] {
  const labels = host.toLowerCase().replace(/:\d+$/, "").split(".");
  const isName = labels.every((label) => /^(?!-)[\da-z-]{1,63}(?<!-)$/.test(label));
  if (!isName || /^\d+$/.test(labels.at(-1) ?? "")) return [];
  return [2, 3, 4]
    .filter((count) => count <= labels.length)
    .map((count) => labels.slice(-count).join("."));
}
