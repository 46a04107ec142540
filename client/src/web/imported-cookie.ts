import { stringifySetCookie } from "cookie";

import { listOf, name } from "../options/kinds.js";
import { isSigned } from "./signatures.js";

/** The cookie of the store that sessions were imported from. */
export interface ImportedCookie {
  readonly name: string;
  /** Returns the old id in a value of the cookie; undefined if it is forged. */
  readonly idOf: (value: string) => string | undefined;
  /** True while the old store is in use too: the exchange leaves its cookie. @default false */
  readonly keep?: boolean;
  /** The `Domain` that it was set with, without which it cannot be cleared. @default none */
  readonly domain?: string;
}

/** Describes the cookie of express-session, and so of connect-redis, by its `secret` option. */
export function expressSessionCookie(secret: string | readonly string[]): ImportedCookie {
  const secrets = listOf(name, 1, 16)([secret].flat(), "secret");
  return {
    name: "connect.sid",
    idOf: (value) => {
      const dot = value.lastIndexOf(".");
      const id = value.slice(2, dot);
      return value.startsWith("s:") && isSigned(id, value.slice(dot + 1), secrets) ? id : undefined;
    },
  };
}

/** Makes the `Set-Cookie` that clears it. */
export function clearImported({ name, domain }: ImportedCookie): string {
  const cleared = { name, value: "", path: "/", secure: true, maxAge: 0 };
  return stringifySetCookie(domain === undefined ? cleared : { ...cleared, domain });
}
