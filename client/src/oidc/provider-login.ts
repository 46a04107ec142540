import { wrongValue } from "../base/invalid-argument.ts";
import type { ProviderLogin } from "../base/session.ts";
import { name } from "../options/option-validators.ts";

/** The claims of a verified ID token that {@link providerLogin} reads. */
export interface IdTokenClaims {
  /** The issuer. */
  readonly iss?: unknown;
  /** The client id, or a list of audiences. */
  readonly aud?: unknown;
  /** The client id, if there are several audiences. */
  readonly azp?: unknown;
  /** The user's id at the provider. */
  readonly sub?: unknown;
  /** The id of the user's session at the provider, if the provider sends it. */
  readonly sid?: unknown;
  /** When the token was issued, in seconds since the Unix epoch. */
  readonly iat?: unknown;
}

/**
 * Converts the claims of an ID token to the `provider` option of `login`, `create` and `rotate`. It
 * does not verify the token, so pass only claims that your OpenID Connect library has verified.
 * Throws an `InvalidArgumentError` if a required claim is missing.
 */
export function providerLogin(claims: IdTokenClaims | undefined): ProviderLogin {
  const input: unknown = claims;
  if (claims === undefined || typeof input !== "object" || input === null) {
    throw wrongValue("claims", "the decoded claims of a verified ID token", input);
  }
  const { iss, aud, azp, sub, sid, iat } = claims;
  const audiences: readonly unknown[] = [aud].flat();
  const issuer = name(iss, "claims.iss");
  if (typeof iat !== "number" || !Number.isFinite(iat)) {
    throw wrongValue("claims.iat", "a time in seconds since the Unix epoch", iat);
  }
  return {
    issuer,
    clientId: audiences.length > 1 ? name(azp, "claims.azp") : name(audiences[0], "claims.aud"),
    subject: name(sub, "claims.sub"),
    sessionId: sid === undefined ? undefined : name(sid, "claims.sid"),
    issuedAtMs: Math.floor(iat * 1_000),
  };
}
