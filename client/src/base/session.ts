import type { Revision } from "./revision.js";

/** The authority's answer to "may this token be used?". The contract says what each means. */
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

/** The reason for a revocation; `unspecified` if none was given. */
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

/** The initiator of a session's end, in the words of CAEP. */
export type InitiatingEntity = "unspecified" | "admin" | "user" | "policy" | "system";

/** The trigger of a rotation. All but `periodic` end every older token of the session at once. */
export type RotationTrigger =
  "periodic" | "login" | "reauthentication" | "privilege-change" | "credential-change";

/** The extent to which a revocation has reached the replicas and caches. */
export type Propagation = "committed" | "replicated" | "everywhere";

/** The consequence of a difference between a presented binding and the device. */
export type BindingMode = "off" | "warn" | "enforce";

/** A field of the binding. */
export type BindingField = "ip_address" | "user_agent" | "device_id";

/** The end of a session. For an expiry, reason and entity are `unspecified`. */
export interface SessionEnd {
  readonly reason: RevocationReason;
  /** The time of the end by the store's clock, in ms since the Unix epoch; undefined if unknown. */
  readonly atMs: number | undefined;
  readonly initiatingEntity: InitiatingEntity;
  /** The revoker's sentence for the user; empty if there is none. */
  readonly reasonUser: string;
}

/** The device a session lives on, as its issuer described it. */
export interface Device {
  readonly id: string;
  readonly name: string;
  readonly ipAddress: string;
  readonly userAgent: string;
}

/** For each field of the binding, the consequence of a difference. */
export interface BindingPolicy {
  readonly ipAddress: BindingMode;
  readonly userAgent: BindingMode;
  readonly deviceId: BindingMode;
  /** The leading bits of an IPv4 address that are compared, to 32. @default 0: all */
  readonly ipPrefixV4?: number;
  /** The leading bits of an IPv6 address that are compared, to 128. @default 0: all */
  readonly ipPrefixV6?: number;
}

/** A session as the authority describes it. Instants are ms since the Unix epoch, store's clock. */
export interface Session {
  /** Public handle: safe to log, useless as a credential, never reused. */
  readonly sessionId: string;
  readonly tenantId: string;
  /** Empty for an anonymous session. */
  readonly subject: string;
  readonly state: "active" | "revoked" | "expired";
  readonly createdAtMs: number;
  /** Undefined if the issuer did not say. */
  readonly authenticatedAtMs: number | undefined;
  readonly lastSeenAtMs: number;
  /** Undefined if the policy has no idle timeout. */
  readonly idleExpiresAtMs: number | undefined;
  readonly absoluteExpiresAtMs: number;
  readonly updatedAtMs: number;
  readonly version: number;
  readonly policy: string;
  readonly clientId: string;
  readonly origin: string;
  readonly device: Device;
  readonly bindingPolicy: BindingPolicy;
  readonly aal: number;
  readonly amr: readonly string[];
  readonly actor: string;
  readonly attributes: ReadonlyMap<string, string>;
  readonly replacesSessionId: string;
  /** Undefined while the session is active. */
  readonly ended: SessionEnd | undefined;
}

/** The authority's answer for one token. */
export interface ValidationReply {
  readonly outcome: ValidationOutcome;
  /** Present only if `outcome` is `valid`; the authority leaves it out for a followed session. */
  readonly session: Session | undefined;
  /** The head of the log at which the answer was computed. */
  readonly asOf: Revision | undefined;
  /** The revision at which the session was issued; a cutoff is compared with it. */
  readonly issued: Revision | undefined;
  /** The time that the answer stays true if nothing happens, in ms. */
  readonly validForMs: number;
  /** True if the token is a previous one in its grace period. */
  readonly superseded: boolean;
  /** The age of the authentication when the answer was computed, in ms; undefined if unknown. */
  readonly authenticationAgeMs: number | undefined;
  readonly cacheable: boolean;
  /** The staleness bound L of the deployment, in ms. */
  readonly maxStalenessMs: number;
  /** The token family that a valid token is of; undefined where the authority does not know it. */
  readonly tokenFamily?: Revision | undefined;
  /** The time for which a followed session that has idled out can be recovered, in ms. */
  readonly recoverableForMs?: number | undefined;
  readonly ended: SessionEnd | undefined;
}

/** The attributes that a session had before an update, with its version and instant of then. */
export type AttributeVersion = Pick<Session, "version" | "updatedAtMs" | "attributes">;
