import { createHash, timingSafeEqual } from "node:crypto";
import type { IncomingMessage } from "node:http";

import { randomBase62 } from "../base/random.ts";
import { ConsoleError } from "./failure.ts";

/** 256 bits. */
const SECRET_CHARS = 43;

/** Any port is allowed, because a tunnel's local port can differ from the console's. */
const LOOPBACK_HOST = /^(?:127\.0\.0\.1|localhost|\[::1\])(?::\d{1,5})?$/i;

/** False for a request that DNS rebinding sent here, which carries the attacker's host name. */
export function hasLoopbackHost({ headers }: IncomingMessage): boolean {
  return LOOPBACK_HOST.test(headers.host ?? "");
}

/** False if a browser reports that another origin made the request, even another local port. */
export function isSameOrigin({ headers }: IncomingMessage): boolean {
  const ownOrigin = `http://${headers.host ?? ""}`;
  const { origin = ownOrigin, "sec-fetch-site": site = "same-origin" } = headers;
  return origin === ownOrigin && site === "same-origin";
}

/**
 * The console's two secrets. A browser exchanges the launch secret for the page key, and sends that
 * in a header. A cookie would also go to every other server on the same host.
 *
 * A launch secret works once, because a browser's history keeps the URL that was opened, even after
 * the page has removed the secret from it.
 */
export class Access {
  readonly #pageKey = randomBase62(SECRET_CHARS);
  readonly #announce: (launchSecret: string) => void;
  #launchSecret = "";

  /** Passes each new launch secret to `announce`, and the first one immediately. */
  constructor(announce: (launchSecret: string) => void) {
    this.#announce = announce;
    this.#renew();
  }

  /** Returns the page key for a request that has the launch secret. */
  exchange(request: IncomingMessage): string {
    requireBearer(request, this.#launchSecret);
    this.#renew();
    return this.#pageKey;
  }

  /** Throws unless the request has the page key. */
  require(request: IncomingMessage): void {
    requireBearer(request, this.#pageKey);
  }

  #renew(): void {
    this.#launchSecret = randomBase62(SECRET_CHARS);
    this.#announce(this.#launchSecret);
  }
}

function requireBearer({ headers }: IncomingMessage, secret: string): void {
  if (!timingSafeEqual(digest(headers.authorization ?? ""), digest(`Bearer ${secret}`))) {
    throw new ConsoleError("locked", "Open the latest link that coatcheck console printed");
  }
}

function digest(text: string): Buffer {
  return createHash("sha256").update(text).digest();
}
