import { createRemoteJWKSet, customFetch, errors, jwtVerify, type JWTVerifyGetKey } from "jose";

import { type Clock, systemClock } from "../base/clock.ts";
import { fetchHttp1 } from "../base/fetch-http1.ts";
import { InvalidArgumentError } from "../base/invalid-argument.ts";
import { flag, name, numberInRange, withMethods } from "../options/option-validators.ts";
import { readOptions, type Schema } from "../options/read-options.ts";

/**
 * The `typ` header of a session assertion. It prevents any other JWT from being accepted as one
 * (RFC 8725, section 3.11).
 */
export const ASSERTION_TYPE = "coatcheck+jwt";

/**
 * The claims of a session assertion: the short-lived JWT that the edge adds to a request that it
 * has validated. Times are in seconds since the Unix epoch.
 */
export interface AssertionClaims {
  /** The issuer, as configured in the edge. */
  readonly iss: string;
  /** The service that the assertion is for. */
  readonly aud: string;
  /** When the assertion was issued. */
  readonly iat: number;
  /** When the assertion expires. It can be fractional, because an assertion lasts only seconds. */
  readonly exp: number;
  /** The session id. */
  readonly sid: string;
  /** The session's subject. It is absent for an anonymous session, which needs `allowAnonymous`. */
  readonly sub?: string;
  /** The tenant that the session belongs to. */
  readonly tenant: string;
  /** The application that the session was created for, or an empty string. */
  readonly client_id: string;
  /** The authenticator assurance level, from 0 (not stated) to 3. */
  readonly aal: number;
  /** The authentication methods that were used (RFC 8176). */
  readonly amr: readonly string[];
  /** When the user last authenticated, if known. */
  readonly auth_time?: number;
  /** The party acting on the subject's behalf, if any (RFC 8693, section 4.1). */
  readonly act?: {
    /** The acting party. */
    readonly sub: string;
  };
  /** The session attributes that the edge is configured to pass on to this service. */
  readonly attributes: Readonly<Record<string, string>>;
}

/** The options of {@link createAssertionVerifier}. */
export interface VerifierOptions {
  /** The URL of the edge's `/.well-known/jwks.json`. It must use https, or http on loopback. */
  readonly jwksUrl: string;
  /** The expected `iss` claim, as configured in the edge. */
  readonly issuer: string;
  /**
   * The expected `aud` claim: the `audience` that the edge's configuration sets for this service.
   */
  readonly audience: string;
  /**
   * Also accepts the assertion of an anonymous session, which has no `sub`. The edge signs these for
   * rules with `session: any` or `optional`. By default, they are `invalid` with the outcome
   * `anonymous`.
   */
  readonly allowAnonymous?: boolean;
  /**
   * How long an expired assertion is still accepted, up to 1,000 ms. A revoked session can be
   * accepted for this much longer than the staleness bound. Defaults to 0.
   */
  readonly clockToleranceMs?: number;
  /**
   * How long the signing keys are cached, up to 600,000 ms. After a key is removed from the edge,
   * the verifier can still accept its signatures for this long. Defaults to 30,000.
   */
  readonly keysMaxAgeMs?: number;
  /** Replaces the system clock, for tests. */
  readonly clock?: Clock;
}

/** The result of verifying a session assertion. */
export type Verification =
  | {
      /** The assertion is valid. */
      readonly kind: "valid";
      /** The verified claims. */
      readonly claims: AssertionClaims;
    }
  | {
      /** The assertion is missing or not valid. */
      readonly kind: "invalid";
      /**
       * `no-assertion` if none was passed, and `refused` if its signature or claims are wrong.
       * `expired` means that the assertion expired before it was verified, although the session may
       * still be valid. `anonymous` means that the session has no subject, and the verifier lacks
       * `allowAnonymous`.
       */
      readonly outcome: "no-assertion" | "expired" | "refused" | "anonymous";
    }
  | {
      /** The assertion could not be checked. Respond with 503. */
      readonly kind: "unavailable";
      /**
       * `keys` if the signing keys could not be fetched, and `clock` if this machine's clock is
       * more than 1 s behind the edge's.
       */
      readonly reason: "keys" | "clock";
    };

const VERIFIER: Schema<VerifierOptions> = {
  jwksUrl: name,
  issuer: name,
  audience: name,
  allowAnonymous: flag,
  clockToleranceMs: numberInRange(0, 1_000, "ms"),
  keysMaxAgeMs: numberInRange(0, 600_000, "ms"),
  clock: withMethods<Clock>("a Clock", ["monotonicMs"]),
};

/**
 * The minimum delay before refetching the keys after a failure or for an unknown key id, which any
 * sender can supply, in ms.
 */
const COOLDOWN_MS = 1_000;
/**
 * How far in the future an assertion's issue time may be before this machine's clock counts as
 * wrong, in ms.
 */
const SKEW_MAX_MS = 1_000;

class KeysUnavailableError extends Error {}

/**
 * Returns a function that verifies the value of the `x-session-assertion` header. That function
 * never rejects. Throws an `InvalidArgumentError` for a missing or invalid option.
 */
export function createAssertionVerifier(
  given: VerifierOptions,
): (assertion: unknown) => Promise<Verification> {
  const options = readOptions(given, VERIFIER);
  const { clock = systemClock, clockToleranceMs = 0, allowAnonymous = false } = options;
  const keys = remoteKeys(options);
  const expected = {
    algorithms: ["EdDSA"],
    typ: ASSERTION_TYPE,
    issuer: name(options.issuer, "issuer"),
    audience: name(options.audience, "audience"),
    requiredClaims: ["iat", "exp", "sid"],
    // jose compares whole seconds, so disable its expiry check and do a precise one below.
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
      if ((claims.sub ?? "") === "" && !allowAnonymous)
        return { kind: "invalid", outcome: "anonymous" };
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
    // jose applies its cooldown only after a successful fetch, so add one for failures.
    [customFetch]: async (url, init) => {
      if (clock.monotonicMs() < failedAtMs + COOLDOWN_MS) throw new KeysUnavailableError();
      return await fetchHttp1(url, init);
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
