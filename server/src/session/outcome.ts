/*
 * Defines validation outcomes, revocation reasons and rotation triggers. The stores, the RPC layer
 * and the metrics share these names.
 */

/** The result of validating a token. The protobuf enum `ValidationOutcome` documents each value. */
export type ValidationOutcome =
  | "valid"
  | "malformed"
  | "not-found"
  | "expired-idle"
  | "expired-absolute"
  | "revoked"
  | "rotated"
  | "binding-mismatch"
  | "insufficient-aal"
  | "authentication-too-old";

/** The reason for a revocation. It is `unspecified` if the caller gave none. */
export type RevocationReason =
  | "unspecified"
  | "user-logout"
  | "admin"
  | "credential-change"
  | "account-disabled"
  | "limit-exceeded"
  | "token-reuse"
  | "security-policy"
  | "client-disconnect"
  | "replaced";

/**
 * The kind of actor that ended a session, as defined by OpenID CAEP (Continuous Access Evaluation
 * Profile).
 */
export type InitiatingEntity = "unspecified" | "admin" | "user" | "policy" | "system";

/**
 * The reason for a token rotation. All triggers except `periodic` defend against session fixation.
 */
export type RotationTrigger =
  | "periodic"
  | "login"
  | "reauthentication"
  | "privilege-change"
  | "credential-change";

/**
 * When and why a session ended. For an expiry, `reason` and `initiatingEntity` are `unspecified`.
 */
export interface SessionEnd {
  readonly reason: RevocationReason;
  readonly atMs: number;
  readonly initiatingEntity: InitiatingEntity;
  readonly reasonUser: string;
}

/** True if a session's user has replaced it, so that a creation can name it as its predecessor. */
export function awaitsSuccessor(
  end: Pick<SessionEnd, "reason" | "initiatingEntity"> | undefined,
): boolean {
  return end?.reason === "replaced" && end.initiatingEntity === "user";
}
