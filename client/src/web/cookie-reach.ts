import { isCrossOrigin, isSafeMethod } from "./csrf.ts";
import type { GateRequest } from "./gate-context.ts";
import type { GateOptions } from "./gate-options.ts";

/**
 * Whether a request and its response can carry the session cookie.
 *
 * - `both`: a browser that has the cookie sends it.
 * - `elsewhere`: the browser may have its token in a cookie for another host or protocol.
 * - `response`: the browser may withhold the cookie, but can accept a new one.
 * - `neither`: the browser withholds the cookie and rejects a new one.
 */
export type CookieReach = "both" | "elsewhere" | "response" | "neither";

type RequestHead = Pick<GateRequest<unknown>, "method" | "header" | "isEncrypted">;
type Scope = Pick<GateOptions<unknown>, "cookie" | "imported" | "alwaysHttps">;

/**
 * Derives the reach from a request's headers. A caller can forge them, so a limited reach must never
 * grant anything.
 */
export function cookieReach(request: RequestHead, scope: Scope): CookieReach {
  const { cookie = {}, imported, alwaysHttps = false } = scope;
  const ignoresProtocol = alwaysHttps || cookie.secure === false;
  const limits = [
    ignoresProtocol ? "both" : reachByProtocol(request, imported?.keep === true),
    reachBySite(request, { cookie }),
  ];
  if (limits.includes("neither")) return "neither";
  if (limits.includes("response")) return "response";
  const isShared = imported?.keep === true && imported.domain !== undefined;
  return isShared && cookie.domain === undefined ? "elsewhere" : "both";
}

/** Applies the `SameSite` attribute. */
export function reachBySite({ method, header }: RequestHead, { cookie = {} }: Scope): CookieReach {
  const { sameSite = "lax", partitioned = false } = cookie;
  const site = header("sec-fetch-site");
  const isCrossSite = site === undefined ? isCrossOrigin(header, []) : site === "cross-site";
  if (!isCrossSite) return "both";
  // Each embedding site has its own partitioned cookie.
  if (sameSite === "none") return partitioned ? "elsewhere" : "both";
  const destination = header("sec-fetch-dest");
  if (destination !== undefined && destination !== "document") return "neither";
  const isLink = destination === "document" && isSafeMethod(method);
  return isLink && sameSite === "lax" ? "both" : "response";
}

/** Applies the `Secure` attribute. */
function reachByProtocol({ header, isEncrypted }: RequestHead, canWait: boolean): CookieReach {
  const forwarded =
    /^\s*(https?)\b/i.exec(header("x-forwarded-proto") ?? "") ??
    /\bproto="?(https?)\b/i.exec(header("forwarded") ?? "");
  const protocol = forwarded?.[1]?.toLowerCase() ?? (isEncrypted === true ? "https" : undefined);
  if (protocol === "https") return "both";
  // Browsers send this header to the same URLs as a Secure cookie: HTTPS and localhost.
  if (header("sec-fetch-site") !== undefined) return protocol === undefined ? "both" : "response";
  const isLocal = /^(?:localhost|127\.0\.0\.1|\[::1\])(?::|$)/.test(header("host") ?? "");
  // Any other client may have used HTTPS up to a proxy that does not say so. Believe a report of
  // plain HTTP only while the old store still has the session, so that its exchange can wait.
  return (isBrowser(header) && !isLocal) || (protocol === "http" && canWait)
    ? "neither"
    : "response";
}

export function isBrowser(header: RequestHead["header"]): boolean {
  return (
    header("sec-fetch-site") !== undefined || header("user-agent")?.startsWith("Mozilla/") === true
  );
}

/** True for a WebSocket handshake, and for a request of Socket.IO's long polling. */
export function isSocket({ isTransport, header }: GateRequest<unknown>): boolean {
  return isTransport === true || header("upgrade")?.toLowerCase() === "websocket";
}
