import type { ServerResponse } from "node:http";

import { parseSetCookie, type SetCookie } from "cookie";
import type { Request } from "express";

import type { VisitState } from "../web/visit-state.ts";
import { msUntil } from "./cookie-lifetime.ts";
import { oldCookieName, type SessionOptions } from "./options.ts";

/** A signed id, a token, or the copy of an old cookie that the browser no longer has. */
const RENEWAL = /^(?:s:[^.]|cc1_|undefined$)/;

/**
 * True if the response's headers delete or invalidate the old or the new session cookie. Call it
 * before the adapter adds its own cookies.
 */
export function clearsSessionCookie(
  response: ServerResponse,
  { context, request }: VisitState<Request>,
  options: SessionOptions,
): boolean {
  const siteData = response.getHeader("clear-site-data");
  if (siteData !== undefined && /"(?:cookies|\*)"/.test(String(siteData))) return true;
  const header = response.getHeader("set-cookie");
  if (header === undefined) return false;
  const cookies = [header].flat().map((value) => parseSetCookie(String(value)));
  const domain = domainOf(options.cookie);
  function clears(name: string, path = "/"): boolean {
    const last = cookies.findLast(
      (cookie) =>
        cookie.name === name &&
        pathOf(cookie, request.native) === path &&
        domainOf(cookie) === domain,
    );
    if (last === undefined) return false;
    const lifetime =
      last.maxAge ?? (last.expires ? msUntil(last.expires, context.clock) : Infinity);
    // The value counts too, because Express 4's `clearCookie` keeps a `maxAge` from its options.
    return lifetime <= 0 || !RENEWAL.test(last.value ?? "");
  }
  return clears(oldCookieName(options), options.cookie?.path) || clears(context.cookies.nameOf());
}

/** Without a `Path`, a cookie belongs to the directory of the request's URL (RFC 6265, 5.1.4). */
function pathOf({ path }: SetCookie, { originalUrl, url }: Partial<Request>): string {
  if (path?.startsWith("/") === true) return path;
  return /^(\/[^?]*)\//.exec(originalUrl ?? url ?? "")?.[1] ?? "/";
}

/** Returns "" for a host-only cookie, which is all that `localhost` or an IP address can have. */
function domainOf({ domain = "" }: { readonly domain?: string | undefined } = {}): string {
  return domain.toLowerCase().replace(/^\.?(?:localhost|[\d.]+)$|^\./, "");
}
