import { SessionCookies } from "@coatcheck/client/cookies";
import type { GateOptions } from "@coatcheck/client/http";

import type { HeaderReader } from "./proxy-request.js";

/** The values of the headers that can hold a token. An empty string stands for no header. */
export type Credentials = Readonly<Record<"cookie" | "authorization", string>>;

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
      authorization: /(?:^|,)\s*bearer\s+cc1_/i.test(authorization) ? "" : authorization,
    };
  }

  /** Matches a token's cookie. Envoy may join several headers with commas, which no token has. */
  #tokenCookies(): RegExp {
    const { cookie, imported } = this.#options;
    const cookies = new SessionCookies(cookie);
    const names = [cookies.nameOf("session"), cookies.nameOf("recovery"), imported?.name ?? []];
    return new RegExp(`(?:^|,)\\s*(?:${names.flat().join("|").replaceAll(".", "\\.")})\\s*=[^,]*`);
  }
}
