import { SessionCookies } from "@coatcheck/client/cookies";
import type { GateOptions } from "@coatcheck/client/http";

import type { HeaderReader, ProxyRequest } from "./proxy-request.ts";

/** The values of the headers that can hold a token. An empty string stands for no header. */
export type Credentials = Readonly<Record<"cookie" | "authorization", string>>;

/*
 * These match a token after any scheme or none, because a service may read the header leniently, and
 * in any of several headers that were joined with commas. They do not match inside base64url text.
 */
const ANY_TOKEN = /(?<![\w-])ccd?1_/i;
const DELEGATION_TOKEN = /(?<![\w-])ccd1_/i;
/** Matches a single header from which the SDK reads a delegation token. */
const SOLE_DELEGATION_TOKEN = /^bearer \s*ccd1_[^,]*$/i;

/** True if a service could read a delegation token from the request that the edge does not validate. */
export function hasUncheckedDelegationToken(
  { authorizations, header }: ProxyRequest,
  validatesToken: boolean,
): boolean {
  const joined = authorizations?.join(",") ?? header("authorization") ?? "";
  if (validatesToken && SOLE_DELEGATION_TOKEN.test(joined)) return false;
  return DELEGATION_TOKEN.test(joined);
}

/** Returns a request's credentials unchanged. */
export function credentialsOf(header: HeaderReader): Credentials {
  return { cookie: header("cookie") ?? "", authorization: header("authorization") ?? "" };
}

/** Removes the tokens from the credentials of a request, and keeps everything else. */
export class TokenStripper {
  readonly #options: Pick<GateOptions<never>, "cookie" | "imported">;
  #pattern: RegExp | undefined;

  /** The options are first read by `strip`, after the gate has validated them. */
  constructor(options: Pick<GateOptions<never>, "cookie" | "imported">) {
    this.#options = options;
  }

  strip({ cookie, authorization }: Credentials): Credentials {
    const pattern = (this.#pattern ??= this.#tokenCookies());
    return {
      cookie: cookie
        .split(";")
        .flatMap((pair) => pair.split(pattern))
        .map((pair) => pair.replace(/^[\t ,]+/, ""))
        .filter((pair) => pair !== "")
        .join("; "),
      authorization: ANY_TOKEN.test(authorization) ? "" : authorization,
    };
  }

  /** Matches a token's cookie. Envoy may join several headers with commas, which no token has. */
  #tokenCookies(): RegExp {
    const { cookie, imported } = this.#options;
    const cookies = new SessionCookies(cookie);
    const names = [cookies.nameOf("session"), cookies.nameOf("recovery"), imported?.name ?? []];
    const literals = names.flat().map((name) => name.replaceAll(/\W/g, "\\$&"));
    return new RegExp(`(?:^|,)\\s*(?:${literals.join("|")})\\s*=[^,]*`);
  }
}
