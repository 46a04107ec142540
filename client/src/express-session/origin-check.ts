import type { IncomingMessage } from "node:http";

import type { Reporter } from "../base/reporter.ts";
import type { SessionRefusal } from "../web/refusal.ts";
import { readCookie } from "../web/session-cookies.ts";

/** An origin that is safe to log. Any client can send the header. */
const PRINTABLE_ORIGIN = /^[a-z-]{1,32}:\/\/[\d.:[\]_a-z-]{1,260}$/;

const HIDDEN_ORIGIN =
  "the browser hid its origin, which csrf.trustedOrigins therefore cannot list. If it is your own form on plain HTTP, replace Referrer-Policy: no-referrer, which is Helmet's default, with same-origin";

/**
 * True if a request has none of the cookies, so that it cannot act as the user. By default, it is
 * exempt from the origin check, because an identity provider's callback is such a request.
 */
export function lacksCookies({ headers }: IncomingMessage, names: readonly string[]): boolean {
  return names.every((name) => readCookie(headers.cookie, name) === undefined);
}

/** Adds the remedy to a refusal. It also warns, because Socket.IO discards the refusal. */
export function explainCrossOrigin(
  refusal: SessionRefusal,
  origin: string | undefined,
  reporter: Reporter,
): void {
  const shown = PRINTABLE_ORIGIN.exec(origin ?? "")?.[0] ?? "missing or invalid";
  const advice =
    origin === "null"
      ? HIDDEN_ORIGIN
      : `its origin is ${shown}. List your own front ends in csrf.trustedOrigins, and this site too if a proxy rewrites Host. With a csrf option, requests without a session cookie are checked as well, so also select every cross-site callback with csrf.exempt, as in csrf: { trustedOrigins: ["https://app.example.com"], exempt: (req) => req.path === "/saml/callback" }`;
  refusal.message += " Its origin is not in csrf.trustedOrigins.";
  refusal.stack = `${refusal.stack ?? ""}\nCaused by: ${advice}`;
  reporter.warnOnce("refused a cross-origin request", advice);
}
