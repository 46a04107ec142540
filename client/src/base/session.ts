import type { Revision } from "./revision.ts";

/**
 * The outcome of validating a token.
 *
 * - `valid`: the token may be used.
 * - `malformed`: the value does not have the format or checksum of a token.
 * - `not-found`: no session has this token, or the session belongs to another tenant, or its client
 *   id is not in `audienceClientIds`.
 * - `expired-idle`: the session was inactive for longer than its idle timeout.
 * - `expired-absolute`: the session reached its absolute deadline.
 * - `revoked`: the session was revoked.
 * - `rotated`: the token was replaced by a newer one. Do not clear the user's cookie.
 * - `binding-mismatch`: the request's IP address, user agent or device id differs from one that the
 *   session's policy enforces, or the call's `binding` lacks it.
 * - `insufficient-aal`: the session does not meet `minAal` or `requiredAmr`.
 * - `authentication-too-old`: the user authenticated more than `maxAuthAgeMs` ago, or at an unknown
 *   time.
 */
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

/**
 * The reason for a revocation, or `unspecified` if none was given. The authority itself uses
 * `limit-exceeded` when a session limit evicts a session, `token-reuse` when a retired token is
 * used again, and `replaced` when a login or a recovery continues the session under a new id.
 */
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
 * The kind of party that ended a session, as defined by OpenID CAEP (Continuous Access Evaluation
 * Profile).
 */
export type InitiatingEntity = "unspecified" | "admin" | "user" | "policy" | "system";

/**
 * The reason for a token rotation. After a `periodic` rotation, the previous token stays valid for
 * the policy's grace period. Every other trigger invalidates all older tokens immediately.
 */
export type RotationTrigger =
  | "periodic"
  | "login"
  | "reauthentication"
  | "privilege-change"
  | "credential-change";

/**
 * How far a revocation has spread.
 *
 * - `committed`: the session store has it, so the authority rejects the session.
 * - `replicated`: every online Redis replica has it too, so it survives a failover. This level is
 *   never reported if Redis has no replicas.
 * - `everywhere`: no cache can accept the session any longer. Reaching this level takes at least
 *   the staleness bound.
 */
export type Propagation = "committed" | "replicated" | "everywhere";

/**
 * What happens when a request's device field differs from the session's: `off` ignores it, `warn`
 * lists the field in `bindingWarnings`, and `enforce` rejects the token with `binding-mismatch`.
 */
export type BindingMode = "off" | "warn" | "enforce";

/**
 * The result of importing a session from another store.
 *
 * - `imported`: this call created the session.
 * - `present`: the session was imported earlier and is live.
 * - `ended`: the session was imported earlier and has ended. It is never imported again.
 * - `expired`: one of the session's deadlines has passed.
 * - `over-limit`: the subject or device is at its session limit.
 */
export type ImportOutcome = "imported" | "present" | "ended" | "expired" | "over-limit";

/** A device field that a validation can compare between the request and the session. */
export type BindingField = "ip_address" | "user_agent" | "device_id";

/** When and why a session ended. */
export interface SessionEnd {
  /** The reason for the revocation. It is `unspecified` if the session expired. */
  readonly reason: RevocationReason;
  /**
   * The time at which the session ended, in milliseconds since the Unix epoch on the session
   * store's clock, or `undefined` if unknown.
   */
  readonly atMs: number | undefined;
  /** The kind of party that ended the session. It is `unspecified` if the session expired. */
  readonly initiatingEntity: InitiatingEntity;
  /**
   * The message for the user that was passed to the revocation. It is empty if no message was
   * passed. It is also empty if the result comes from a revocation event in the cache, because
   * events do not carry the message.
   */
  readonly reasonUser: string;
}

/**
 * The device that a session was created on, as reported by the service that created it. A field
 * that was not reported is an empty string.
 */
export interface Device {
  /** A stable identifier of the device. */
  readonly id: string;
  /** A human-readable name, such as "Ada's laptop". */
  readonly name: string;
  /** The device's IP address. */
  readonly ipAddress: string;
  /** The device's `User-Agent` header. */
  readonly userAgent: string;
}

/** Which device fields a validation compares with the session, and how strictly. */
export interface BindingPolicy {
  /** What happens if the IP address differs. */
  readonly ipAddress: BindingMode;
  /** What happens if the user agent differs. */
  readonly userAgent: BindingMode;
  /** What happens if the device id differs. */
  readonly deviceId: BindingMode;
  /**
   * How many leading bits of an IPv4 address are compared, up to 32. The default, 0, compares all
   * of them.
   */
  readonly ipPrefixV4: number;
  /**
   * How many leading bits of an IPv6 address are compared, up to 128. The default, 0, compares all
   * of them.
   */
  readonly ipPrefixV6: number;
}

/**
 * A read-only snapshot of a session. All times are in milliseconds since the Unix epoch, and all
 * except `authenticatedAtMs` come from the session store's clock.
 */
export interface Session {
  /**
   * The session's public id. It is safe to log, cannot be used to authenticate, and is never
   * reused.
   */
  readonly sessionId: string;
  /** The tenant that the session belongs to. */
  readonly tenantId: string;
  /** The user that the session belongs to. It is empty for an anonymous session. */
  readonly subject: string;
  /** Whether the session is live (`active`) or has ended. */
  readonly state: "active" | "revoked" | "expired";
  /** When the session was created. A recovered session keeps the original creation time. */
  readonly createdAtMs: number;
  /** When the user last authenticated, or `undefined` if the login service did not report it. */
  readonly authenticatedAtMs: number | undefined;
  /** When activity was last recorded. It can lag behind the latest request. */
  readonly lastSeenAtMs: number;
  /**
   * When the session expires unless there is further activity, or `undefined` if it has no idle
   * timeout.
   */
  readonly idleExpiresAtMs: number | undefined;
  /**
   * The longest idle timeout that `update` can set, in milliseconds. It is absent if the session was
   * created without `idleTimeoutMs`, or by a release that did not store it. Only the policy limits it then.
   */
  readonly maxIdleTimeoutMs?: number;
  /** When the session expires regardless of activity. */
  readonly absoluteExpiresAtMs: number;
  /** When the session's data last changed. Activity does not count as a change. */
  readonly updatedAtMs: number;
  /** Starts at 1 and increases with every change. Pass it to `update` as `expectedVersion`. */
  readonly version: number;
  /** The name of the policy that the session was created under. */
  readonly policy: string;
  /** The application that the session was created for, or an empty string. */
  readonly clientId: string;
  /** The service and process that created the session. */
  readonly origin: string;
  /** The device that the session was created on. */
  readonly device: Device;
  /** Which device fields a validation compares with the request. */
  readonly bindingPolicy: BindingPolicy;
  /** The authenticator assurance level, from 0 (not stated) to 3. */
  readonly aal: number;
  /** The authentication methods that were used, as RFC 8176 values such as `pwd`. */
  readonly amr: readonly string[];
  /** The party acting on the subject's behalf, such as a support agent, or an empty string. */
  readonly actor: string;
  /** The application's own keys and values. Change them with `update`. */
  readonly attributes: ReadonlyMap<string, string>;
  /** The id of the session that this one replaced at a login or a recovery, or an empty string. */
  readonly replacesSessionId: string;
  /** When and why the session ended, or `undefined` while it is active. */
  readonly ended: SessionEnd | undefined;
  /** The login at an OpenID Connect provider that the session was created for, if any. */
  readonly provider?: ProviderLogin;
}

/**
 * The claims of an OpenID Connect ID token or logout token that identify a login at the provider.
 * At least one of `subject` and `sessionId` is required.
 */
export interface ProviderLogin {
  /** The `iss` claim. */
  readonly issuer: string;
  /** Your application's client id at the provider, from the `aud` claim. */
  readonly clientId: string;
  /** The `sub` claim. It can differ from the session's subject. */
  readonly subject?: string | undefined;
  /** The `sid` claim. */
  readonly sessionId?: string | undefined;
  /** The `iat` claim, in milliseconds since the Unix epoch. */
  readonly issuedAtMs: number;
}

/**
 * The authority's response to one validation, as the transport returns it. Applications receive a
 * {@link Validation} instead.
 */
export interface ValidationReply {
  /** Whether the token is valid, and if not, why. */
  readonly outcome: ValidationOutcome;
  /**
   * The session, if `outcome` is `valid`. The authority omits it if the request identifies the
   * session by id, as `follow` does, instead of by token.
   */
  readonly session: Session | undefined;
  /** The newest revision of the partition's log when the authority computed this response. */
  readonly asOf: Revision | undefined;
  /**
   * The log revision at which the session was issued. A bulk revocation applies only to sessions
   * that were issued before its `cutoff` revision.
   */
  readonly issued: Revision | undefined;
  /** How long the token stays valid without further activity, in milliseconds. */
  readonly validForMs: number;
  /** Whether the token has been rotated and is only valid for its grace period. */
  readonly superseded: boolean;
  /**
   * The time from the user's authentication to this response, in milliseconds, or `undefined` if
   * unknown.
   */
  readonly authenticationAgeMs: number | undefined;
  /** Whether the client may cache this response. */
  readonly cacheable: boolean;
  /** The deployment's staleness bound, in milliseconds. */
  readonly maxStalenessMs: number;
  /**
   * A value that `follow` uses to check the session without its token. It stays the same across
   * periodic token rotations and changes with any other rotation. It is `undefined` if the
   * authority has no such value for the session.
   */
  readonly tokenFamily?: Revision | undefined;
  /**
   * How much longer the session can be recovered, in milliseconds. It is set only if the session has
   * expired through inactivity and the request identified it by id instead of by token.
   */
  readonly recoverableForMs?: number | undefined;
  /** The remaining lifetime of a valid delegation token, in milliseconds. */
  readonly delegationValidForMs?: number | undefined;
  /** The name in Sync responses of the key that verified a delegation token. */
  readonly delegationKey?: string | undefined;
  /** The authority's proof that the token was valid. It is useless without the token. */
  readonly tokenProof?: string | undefined;
  /** How long until the authority next records activity, in milliseconds. Defaults to 0. */
  readonly touchDueInMs?: number | undefined;
  /** When and why the session ended, if it has. */
  readonly ended: SessionEnd | undefined;
}

/**
 * An earlier version of a session's attributes, with the session's `version` and `updatedAtMs` at
 * that time.
 */
export type AttributeVersion = Pick<Session, "version" | "updatedAtMs" | "attributes">;
