import { errors, type JWTPayload, jwtVerify, type JWTVerifyGetKey } from "jose";

import { systemClock } from "../base/clock.ts";
import type { ProviderLogin } from "../base/session.ts";
import { isPlainObject } from "../options/option-validators.ts";
import { KeysUnavailableError } from "./provider-keys.ts";

const LOGOUT_EVENT = "http://schemas.openid.net/event/backchannel-logout";

/** Explicit typing is optional, so a provider may also send the generic type, or none. */
const TYPES = /^(?:application\/)?(?:logout\+)?jwt$/i;

/** The `exp` claim normally decides. Setting this makes jose also reject an `iat` in the future. */
const TOKEN_AGE_MAX_S = 86_400;

/** The age limit of a token without `exp`, such as Ory Hydra's. No clock tolerance is added. */
const AGE_WITHOUT_EXP_MAX_S = 300;

/** A logout that was not applied. `cause` is safe to log and to send to the provider. */
export interface Failure {
  readonly kind: "invalid" | "unavailable";
  readonly cause: string;
}

/** The values that a logout token must match. */
interface Expected {
  readonly issuer: string;
  readonly clientId: string;
  readonly clockToleranceMs: number;
  readonly keys: JWTVerifyGetKey;
}

/** Validates a logout token as OpenID Connect Back-Channel Logout 1.0 requires in section 2.6. */
export async function verifyLogoutToken(
  token: string,
  { issuer, clientId, clockToleranceMs, keys }: Expected,
): Promise<Failure | { readonly kind: "valid"; readonly logout: ProviderLogin }> {
  try {
    // A key set matches only asymmetric algorithms, which excludes `none` and HMAC.
    const { payload, protectedHeader } = await jwtVerify(token, keys, {
      issuer,
      audience: clientId,
      requiredClaims: ["iat", "jti", "events"],
      maxTokenAge: TOKEN_AGE_MAX_S,
      clockTolerance: clockToleranceMs / 1_000,
    });
    const cause = findProblem(payload, protectedHeader.typ);
    if (cause !== undefined) return { kind: "invalid", cause };
    const { sub: subject, iat = 0 } = payload;
    const sessionId = payload["sid"] as string | undefined;
    const issuedAtMs = Math.floor(iat * 1_000);
    return { kind: "valid", logout: { issuer, clientId, subject, sessionId, issuedAtMs } };
  } catch (error) {
    return failureOf(error);
  }
}

function findProblem(claims: JWTPayload, type: unknown = "JWT"): string | undefined {
  const { events, sub, sid, jti, exp, iat = 0 } = claims;
  if (typeof type !== "string" || !TYPES.test(type)) return "the typ header is not logout+jwt";
  if (!isPlainObject(events) || !isPlainObject(events[LOGOUT_EVENT])) {
    return "the events claim has no back-channel logout event";
  }
  // eslint-disable-next-line no-restricted-syntax -- a JWT's times are wall-clock times
  const ageS = Math.floor(systemClock.wallMs() / 1_000) - iat;
  if (exp === undefined && ageS > AGE_WITHOUT_EXP_MAX_S) {
    return "the token has no exp claim and is more than five minutes old";
  }
  if ("nonce" in claims) return "a logout token must not have a nonce claim";
  if (sub === undefined && sid === undefined) return "the token has neither a sub nor a sid claim";
  for (const [claim, value] of Object.entries({ sub, sid, jti })) {
    if (value !== undefined && (typeof value !== "string" || value === "")) {
      return `the ${claim} claim is not a non-empty string`;
    }
  }
  return undefined;
}

/** Describes an error in fixed words, because jose's messages can quote the token. */
function failureOf(error: unknown): Failure {
  if (error instanceof KeysUnavailableError) return { kind: "unavailable", cause: error.message };
  if (!(error instanceof errors.JOSEError) || error instanceof errors.JWKSInvalid) {
    return { kind: "unavailable", cause: "the provider's signing key is not usable" };
  }
  return { kind: "invalid", cause: causeOf(error) };
}

function causeOf(error: errors.JOSEError): string {
  if (error instanceof errors.JWTExpired) return "the token has expired";
  if (error instanceof errors.JWTClaimValidationFailed) {
    return `the ${error.claim} claim is ${error.reason === "missing" ? "missing" : "not acceptable"}`;
  }
  if (error instanceof errors.JWSInvalid || error instanceof errors.JWTInvalid) {
    return "the token is not a signed JWT";
  }
  return "the token is not signed with one of the provider's public keys";
}
