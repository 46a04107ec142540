import type { IncomingHttpHeaders, OutgoingHttpHeaders } from "node:http";

import type { Decision } from "./decider.ts";
import { clientAddress, type ProxyRequest } from "./proxy-request.ts";
import type { ProxySettings } from "./settings.ts";
import type { Credentials } from "./strip-token.ts";

/*
 * The headers that the edge exchanges with an HTTP proxy. Proxies also pass on the client's own
 * headers, so each value is read from exactly one header, and never from a second as a fallback.
 */

type ForwardedRequest = Pick<ProxyRequest, "header" | "ipAddress">;

/** Describes a request that the proxy forwarded to one of the edge's own endpoints. */
export function describeForwarded(
  headers: IncomingHttpHeaders,
  { addressHeader }: ProxySettings,
  host = (headers["x-forwarded-host"] ?? headers.host)?.toString(),
): ForwardedRequest {
  function header(name: string): string | undefined {
    if (name === "host") return host;
    // A proxy drops `Upgrade` but forwards the other headers of a WebSocket handshake.
    if (name === "upgrade") return "sec-websocket-version" in headers ? "websocket" : undefined;
    return headers[name]?.toString();
  }
  return { header, ipAddress: clientAddress(addressHeader, header, header("x-forwarded-for")) };
}

/**
 * Describes the request that the proxy asks about. If `proxy.url_header` is set but holds no URL,
 * the host is unknown, so the request counts as incomplete, like one without a method.
 */
export function describeOriginalRequest(
  headers: IncomingHttpHeaders,
  proxy: ProxySettings,
): Omit<ProxyRequest, "rule" | "action"> {
  const method = headers[proxy.methodHeader]?.toString() ?? "";
  if (proxy.urlHeader === undefined) {
    const target = headers["x-forwarded-uri"]?.toString();
    return { method, target, ...describeForwarded(headers, proxy) };
  }
  const url = headers[proxy.urlHeader]?.toString() ?? "";
  const [, host, target] = /^https?:\/\/([^/]*)(\/.*)$/.exec(url) ?? [];
  return {
    method: target === undefined ? "" : method,
    target,
    ...describeForwarded(headers, proxy, host),
  };
}

/**
 * Repeats the refusal, the login URL and each cookie in a header of its own, because nginx's
 * auth_request ignores the body, cannot pass on a redirect and reads only one header of each name.
 */
export function nginxHeaders({ cookies, refusal, loginUrl }: Decision): OutgoingHttpHeaders {
  const headers: OutgoingHttpHeaders = {};
  for (const [index, cookie] of cookies.entries())
    headers[`x-coatcheck-cookie-${index + 1}`] = cookie;
  if (refusal !== undefined) headers["x-coatcheck-refusal"] = asciiJson(refusal);
  if (loginUrl !== undefined) headers["x-coatcheck-login"] = loginUrl;
  return headers;
}

/** Returns the headers with which a proxy replaces the client's `Cookie` and `Authorization`. */
export function credentialHeaders(credentials: Credentials): OutgoingHttpHeaders {
  const entries = Object.entries(credentials);
  const removed = entries.filter(([, value]) => value === "").map(([name]) => name);
  return {
    "x-coatcheck-credentials": "replace",
    ...Object.fromEntries(entries.filter(([, value]) => value !== "")),
    // Over HTTP, Envoy keeps a header that the response merely omits.
    ...(removed.length > 0 && { "x-envoy-auth-headers-to-remove": removed.join(",") }),
  };
}

function asciiJson(value: object): string {
  return JSON.stringify(value).replace(
    /[^ -~]/g,
    (unit) => `\\u${unit.charCodeAt(0).toString(16).padStart(4, "0")}`,
  );
}
