import type { ProxyRequest } from "./proxy-request.ts";

/** The page to which a browser without a session is redirected. */
export interface LoginPage {
  /** A path, or an absolute URL. It may have a query. */
  readonly url: string;
  /** The query parameter for the path that the browser asked for. */
  readonly returnParameter: string;
}

/** The longest `Location` with a return path. It must fit into the header buffers of a proxy. */
const LOCATION_LENGTH_MAX = 2_048;

/**
 * Matches the paths that a browser or a login service could turn into another site's URL, even
 * after decoding them again or removing dot segments and control characters.
 */
const UNSAFE_PATH = /\/\/|\\|%(?:[01]|2[5f]|5c)/i;

/** Returns the login URL for a request that got a 401, or undefined if it must keep the 401. */
export function loginUrlFor(login: LoginPage, request: ProxyRequest): string | undefined {
  const { target } = request;
  // Without the path, the request might be for the login page itself.
  if (target === undefined || !isNavigation(request)) return undefined;
  const [path = ""] = target.split("?", 1);
  if (isLoginPage(login.url, request.header("host"), path)) return undefined;
  if (!/^\/[!-~]*$/.test(target) || UNSAFE_PATH.test(path)) return login.url;
  const separator = login.url.includes("?") ? "&" : "?";
  const url = `${login.url}${separator}${login.returnParameter}=${encodeURIComponent(target)}`;
  return url.length > LOCATION_LENGTH_MAX ? login.url : url;
}

function isNavigation({ method, header }: ProxyRequest): boolean {
  if (method !== "GET" || /^bearer /i.test(header("authorization") ?? "")) return false;
  const mode = header("sec-fetch-mode");
  if (mode !== undefined) return mode === "navigate";
  // Browsers send Sec-Fetch-Mode only to HTTPS and to localhost.
  return header("x-requested-with") === undefined && /^text\/html\b/.test(header("accept") ?? "");
}

/**
 * True for the login page and the paths below it. If the proxy requires a session for them by
 * mistake, a redirect would loop.
 */
function isLoginPage(url: string, host: string | undefined, path: string): boolean {
  const { hostname, pathname } = new URL(url, "http://localhost");
  if (!url.startsWith("/") && hostname !== host?.toLowerCase().replace(/:\d+$/, "")) return false;
  if (pathname === "/") return path === "/";
  return `${path}/`.toLowerCase().startsWith(pathname.toLowerCase().replace(/\/?$/, "/"));
}
