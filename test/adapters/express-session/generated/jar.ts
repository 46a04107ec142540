import { Cookie } from "tough-cookie";

import type { RequestStep } from "./program.ts";

type Context = RequestStep["context"];

const PAGE = { "sec-fetch-mode": "navigate", "sec-fetch-dest": "document" };
const CROSS_SITE = { "x-forwarded-proto": "https", "sec-fetch-site": "cross-site" };

/** What a browser behind a TLS proxy sends. Browsers send no `Sec-Fetch-*` over plain HTTP. */
const HEADERS: Record<Context, Record<string, string>> = {
  "same-origin": { ...PAGE, "x-forwarded-proto": "https", "sec-fetch-site": "same-origin" },
  "cross-site-link": { ...PAGE, ...CROSS_SITE },
  "cross-site-post": { ...PAGE, ...CROSS_SITE, origin: "https://other.example" },
  "cross-site-image": { ...CROSS_SITE, "sec-fetch-mode": "no-cors", "sec-fetch-dest": "image" },
  "plain-http": { "x-forwarded-proto": "http", "user-agent": "Mozilla/5.0", host: "shop.example" },
};

/** Returns the Coatcheck token in a `Cookie` header or in `Set-Cookie` values. */
export function tokenIn(cookies: string | readonly string[]): string | undefined {
  return /=(cc1_[^;,]+)/.exec(String(cookies))?.[1];
}

/** A browser's cookies for one host. Without `SameSite`, a cookie is always sent, as in Firefox. */
export class Jar {
  readonly #cookies = new Map<string, { cookie: Cookie; expiresAtMs: number }>();

  /** The token that a same-origin request would carry. */
  get token(): string | undefined {
    return tokenIn(this.headers("same-origin").cookie);
  }

  /** When the cookie that holds the session expires, even if that is in the past. */
  get expiresAtMs(): number | undefined {
    return this.#held?.expiresAtMs;
  }

  expireIn(ms: number): void {
    const held = this.#held;
    if (held !== undefined) held.expiresAtMs = Date.now() + ms;
  }

  get #held() {
    const all = [...this.#cookies.values()];
    const held = ["cc1_", "s%3A"].map((start) =>
      all.find(({ cookie }) => cookie.value.startsWith(start)),
    );
    return held[0] ?? held[1];
  }

  headers(context: Context): { cookie: string } {
    const sent = [...this.#cookies.values()].filter(
      ({ cookie, expiresAtMs }) => expiresAtMs > Date.now() && isSent(cookie, context),
    );
    return {
      ...HEADERS[context],
      cookie: sent.map(({ cookie }) => cookie.cookieString()).join("; "),
    };
  }

  store(setCookies: readonly string[], context: Context): void {
    for (const cookie of setCookies.map((text) => Cookie.parse(text))) {
      if (cookie === undefined || !isStored(cookie, context)) continue;
      const { maxAge, expires } = cookie;
      const dateMs = expires instanceof Date ? expires.getTime() : Infinity;
      const expiresAtMs = typeof maxAge === "number" ? Date.now() + maxAge * 1_000 : dateMs;
      if (cookie.value === "") this.#cookies.delete(cookie.key);
      else this.#cookies.set(cookie.key, { cookie, expiresAtMs });
    }
  }
}

function isSent({ secure, sameSite = "none" }: Cookie, context: Context): boolean {
  if (context === "plain-http") return !secure;
  if (context === "same-origin" || sameSite === "none") return true;
  return sameSite === "lax" && context === "cross-site-link";
}

/** A navigation may set any cookie, even one that it would not send. */
function isStored({ key, secure, sameSite }: Cookie, context: Context): boolean {
  if (secure ? context === "plain-http" : sameSite === "none" || key.startsWith("__")) return false;
  return context !== "cross-site-image" || (sameSite ?? "none") === "none";
}
