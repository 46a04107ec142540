import { isCrossOrigin } from "@coatcheck/client/cookies";

import type { HeaderReader } from "./proxy-request.ts";

/*
 * CORS for the responses that the edge makes itself. The service adds the headers to its own
 * responses, so no response gets them twice.
 */

/** The trusted origins, or undefined if CORS is off. */
export type CorsOrigins = readonly string[] | undefined;

/** True for a browser's preflight request from a trusted origin. */
export function isPreflight(origins: CorsOrigins, method: string, header: HeaderReader): boolean {
  return (
    method === "OPTIONS" &&
    trustedOrigin(origins, header) !== undefined &&
    (header("access-control-request-method") ?? "") !== "" &&
    header("upgrade") === undefined
  );
}

/** Returns the headers that let a page on a trusted origin read a response. */
export function corsHeaders(origins: CorsOrigins, header: HeaderReader): Record<string, string> {
  if (origins === undefined) return {};
  const origin = trustedOrigin(origins, header);
  if (origin === undefined) return { vary: "Origin" };
  return {
    vary: "Origin",
    "access-control-allow-origin": origin,
    "access-control-allow-credentials": "true",
    "access-control-expose-headers": "Retry-After, WWW-Authenticate",
  };
}

/**
 * Returns the headers of the response to a preflight for one of the edge's own endpoints. Their
 * methods, GET and POST, need no permission.
 */
export function preflightHeaders(
  origins: CorsOrigins,
  header: HeaderReader,
): Record<string, string> {
  return {
    ...corsHeaders(origins, header),
    "access-control-allow-headers": header("access-control-request-headers") ?? "",
    "access-control-max-age": "600",
  };
}

function trustedOrigin(origins: CorsOrigins, header: HeaderReader): string | undefined {
  const origin = header("origin");
  // Without the other headers, only a listed origin passes.
  const isListed = !isCrossOrigin(
    (name) => (name === "origin" ? origin : undefined),
    origins ?? [],
  );
  return isListed ? origin : undefined;
}
