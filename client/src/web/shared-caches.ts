import type { ResponseHeaders } from "./gate-parts.js";

/**
 * The headers that a CDN or proxy obeys instead of `Cache-Control`, each with the value that
 * forbids storing the response.
 */
const OVERRIDES: ReadonlyMap<string, string> = new Map([
  ["cdn-cache-control", "no-store"],
  ["akamai-cache-control", "no-store"],
  ["cloudflare-cdn-cache-control", "no-store"],
  ["netlify-cdn-cache-control", "no-store"],
  ["vercel-cdn-cache-control", "no-store"],
  ["surrogate-control", "no-store"],
  ["edge-control", "no-store"],
  ["x-accel-expires", "0"],
  ["x-litespeed-cache-control", "no-cache"],
]);

/** Forbids every cache to store a response, whichever caching headers the handler has set. */
export function forbidStoring(headers: ResponseHeaders): void {
  // By convention, the name of a header for one kind of cache has this ending (RFC 9213).
  const targeted = [...(headers.keys?.() ?? [])].filter((name) => /-cache-control$/i.test(name));
  for (const name of targeted) headers.set(name, "no-store");
  for (const [name, value] of OVERRIDES) if (headers.has(name)) headers.set(name, value);
  // Without this directive, compression middleware and proxies would buffer server-sent events.
  const isVerbatim = /\bno-transform\b/i.test(String(headers.get?.("cache-control")));
  headers.set("cache-control", isVerbatim ? "no-store, no-transform" : "no-store");
}
