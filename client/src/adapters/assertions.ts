import { createRemoteJWKSet, customFetch, errors, jwtVerify, type JWTVerifyGetKey } from "jose";

import { type Clock, systemClock } from "../base/clock.js";
import { InvalidArgumentError } from "../base/invalid-argument.js";
import { name, within, withMethods } from "../options/kinds.js";
import { readOptions, type Shape } from "../options/read-options.js";

/** The `typ` of an assertion, so that no other JWT passes for one (RFC 8725, 3.11). */
export const ASSERTION_TYPE = "coatcheck+jwt";

/** The claims of an assertion. Instants are seconds since the Unix epoch. */
export interface AssertionClaims {
  readonly iss: string;
  readonly aud: string;
  readonly iat: number;
  /** It has a fraction: an assertion lives for a few seconds at most. */
  readonly exp: number;
  /** The session id. */
  readonly sid: string;
  /** The subject; absent for a visitor's session. */
  readonly sub?: string;
  readonly tenant: string;
  readonly client_id: string;
  readonly aal: number;
  readonly amr: readonly string[];
  readonly auth_time?: number;
  /** The party that acts for the subject (RFC 8693, 4.1). */
  readonly act?: { readonly sub: string };
  /** The attributes that the edge's rule names. */
  readonly attributes: Readonly<Record<string, string>>;
}

/** The options of a verifier. */
export interface VerifierOptions {
  /** The edge's `/.well-known/jwks.json`: over TLS, or on this machine. */
  readonly jwksUrl: string;
  readonly issuer: string;
  /** The name of this service, as the edge's rule has it. */
  readonly audience: string;
  /** The time for which an expired assertion passes, in ms, to 1,000. It adds to the bound. @default 0 */
  readonly clockToleranceMs?: number;
  /** The time for which keys are kept, and so a withdrawn one passes, in ms, to 600,000. @default 30,000 */
  readonly keysMaxAgeMs?: number;
  /** The source of time, for tests. */
  readonly clock?: Clock;
}

/**
 * The verdict on an assertion. `expired` says nothing of the session: the request took too long.
 * `unavailable` is a 503: the keys cannot be fetched, or this machine's clock is behind the edge's.
 */
export type Verification =
  | { readonly kind: "valid"; readonly claims: AssertionClaims }
  | { readonly kind: "invalid"; readonly outcome: "no-assertion" | "expired" | "refused" }
  | { readonly kind: "unavailable"; readonly reason: "keys" | "clock" };

const VERIFIER: Shape<VerifierOptions> = {
  jwksUrl: name,
  issuer: name,
  audience: name,
  clockToleranceMs: within(0, 1_000, "ms"),
  keysMaxAgeMs: within(0, 600_000, "ms"),
  clock: withMethods<Clock>("a Clock", ["monotonicMs"]),
};

/** The least time between two fetches for an unknown key, which anybody can name, or after a failure, in ms. */
const COOLDOWN_MS = 1_000;
/** The time by which an assertion may be from the future before this clock counts as wrong, in ms. */
const SKEW_MAX_MS = 1_000;

class KeysUnavailableError extends Error {}

/**
 * Makes the function that verifies the header `x-session-assertion`, and never rejects. Throws
 * `InvalidArgumentError` for an option that is missing or breaks its bound.
 */
export function createAssertionVerifier(
  given: VerifierOptions,
): (assertion: unknown) => Promise<Verification> {
  const options = readOptions(given, VERIFIER);
  const { clock = systemClock, clockToleranceMs = 0 } = options;
  const keys = remoteKeys(options);
  const expected = {
    algorithms: ["EdDSA"],
    typ: ASSERTION_TYPE,
    issuer: name(options.issuer, "issuer"),
    audience: name(options.audience, "audience"),
    requiredClaims: ["iat", "exp", "sid"],
    // The library compares whole seconds, so the expiry is checked below.
    currentDate: new Date(0),
  };
  return async (assertion) => {
    if (typeof assertion !== "string" || assertion === "")
      return { kind: "invalid", outcome: "no-assertion" };
    try {
      const { payload: claims } = await jwtVerify<AssertionClaims>(assertion, keys, expected);
      const nowMs = clock.wallMs();
      if (nowMs >= claims.exp * 1_000 + clockToleranceMs)
        return { kind: "invalid", outcome: "expired" };
      if (claims.iat * 1_000 > nowMs + SKEW_MAX_MS) return { kind: "unavailable", reason: "clock" };
      return { kind: "valid", claims };
    } catch (error) {
      if (error instanceof KeysUnavailableError) return { kind: "unavailable", reason: "keys" };
      return { kind: "invalid", outcome: "refused" };
    }
  };
}

function remoteKeys({
  jwksUrl,
  keysMaxAgeMs = 30_000,
  clock = systemClock,
}: VerifierOptions): JWTVerifyGetKey {
  const isSafe = /^https:|^http:\/\/(?:localhost|127\.0\.0\.1|\[::1\])(?::\d+)?\//.test(jwksUrl);
  if (!isSafe || !URL.canParse(jwksUrl)) {
    throw new InvalidArgumentError(
      "jwksUrl",
      "an https URL, or an http URL on localhost, 127.0.0.1 or [::1]",
    );
  }
  let failedAtMs = -Infinity;
  const keys = createRemoteJWKSet(new URL(jwksUrl), {
    cacheMaxAge: keysMaxAgeMs,
    cooldownDuration: COOLDOWN_MS,
    // The library pauses after a success alone.
    [customFetch]: async (url, init) => {
      if (clock.monotonicMs() < failedAtMs + COOLDOWN_MS) throw new KeysUnavailableError();
      return await fetch(url, init);
    },
  });
  return async (header, token) => {
    try {
      return await keys(header, token);
    } catch (error) {
      const isUnknown =
        error instanceof errors.JWKSNoMatchingKey ||
        error instanceof errors.JWKSMultipleMatchingKeys;
      if (isUnknown || error instanceof KeysUnavailableError) throw error;
      failedAtMs = clock.monotonicMs();
      throw new KeysUnavailableError();
    }
  };
}
