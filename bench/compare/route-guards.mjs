import { createSecretKey } from "node:crypto";

/*
 * The common part of the route-*.mjs services. Each serves one almost empty route behind the guard
 * that its argument names: "bare", "floor", "adapter" or "jwt".
 */

export const [guard = ""] = process.argv.slice(2);

export const secret = process.env.JWT_SECRET;
/** With a string, jsonwebtoken would try to parse a public key for every token. */
export const secretKey = createSecretKey(secret, "utf8");

export const { sessions } = ["floor", "adapter"].includes(guard) ? await import("./sdk.mjs") : {};
await sessions?.ready();

export function cookieToken(header = "") {
  return /(?:^|; )__Host-session=([^;]+)/.exec(header)?.[1];
}

export function bearerToken(header) {
  return header?.slice("Bearer ".length);
}
