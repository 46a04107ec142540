import { createSecretKey } from "node:crypto";

/*
 * The common part of the route-*.mjs services. Each serves one almost empty route behind the guard
 * that its argument names: "bare", "floor", "adapter" or "jwt". A second argument tunes the last.
 */

const [name = "", variant] = process.argv.slice(2);

export const guard = name;

const { JWT_SECRET } = process.env;
/** With the string that its manual shows, jsonwebtoken tries to parse a public key for every token. */
export const secret = variant === "key-object" ? createSecretKey(JWT_SECRET, "utf8") : JWT_SECRET;

export const { sessions } = ["floor", "adapter"].includes(guard) ? await import("./sdk.mjs") : {};
await sessions?.ready();

export function cookieToken(header = "") {
  return /(?:^|; )__Host-session=([^;]+)/.exec(header)?.[1];
}

export function bearerToken(header) {
  return header?.slice("Bearer ".length);
}
