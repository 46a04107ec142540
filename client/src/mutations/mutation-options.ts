import type { Revision } from "../base/revision.ts";
import type {
  InitiatingEntity,
  Propagation,
  ProviderLogin,
  RevocationReason,
  RotationTrigger,
} from "../base/session.ts";
import type { TokenLike } from "../base/token.ts";
import type { GivenOwner, OwnerCondition } from "./owner.ts";

/** The options of every call that changes sessions. */
export interface RequestOptions {
  /**
   * An idempotency key of at most 64 printable ASCII characters. A call that is repeated with the
   * same key and arguments within ten minutes takes effect only once. If it is omitted or empty,
   * the SDK generates a key for the call and reuses it for its own retries.
   */
  readonly requestId?: string;
  /**
   * The time limit of this call, including retries, from 1 to 3,600,000 ms. Defaults to the
   * client's `deadlineMs`.
   *
   * A revocation with `propagation: "everywhere"` has to wait for all caches, so the SDK adds extra
   * time to the default. The extra time is `2 × staleness bound + 5 s`. If an earlier response
   * reported a longer propagation time, the SDK adds that time instead.
   */
  readonly deadlineMs?: number;
  /** Cancels the call. A change that was already sent may still take effect. */
  readonly signal?: AbortSignal;
}

/** How the user authenticated, as reported by your login service. */
export interface AuthenticationFacts {
  /** The authenticator assurance level, from 0 (not stated) to 3. */
  readonly aal?: number;
  /**
   * Up to 16 authentication methods of at most 32 characters each, as RFC 8176 values such as
   * `pwd`.
   */
  readonly amr?: readonly string[];
  /**
   * When the user authenticated, in milliseconds since the Unix epoch. It must not be in the
   * future.
   */
  readonly authenticatedAtMs?: number | undefined;
}

/**
 * Options that shorten one session's lifetime. They cannot extend it beyond what its policy allows.
 * An explicit `undefined` is an error, because ignoring it would make the session live longer than
 * intended.
 */
export interface LifetimeOptions {
  /** The time without activity after which the session expires, from 1,000 ms to 400 days. */
  readonly idleTimeoutMs?: number;
  /**
   * The longest idle timeout that `update` can set later, from 1,000 ms to 400 days. If it is
   * omitted or shorter than `idleTimeoutMs`, `idleTimeoutMs` is that limit. Without
   * `idleTimeoutMs`, it is also the session's idle timeout.
   */
  readonly maxIdleTimeoutMs?: number;
  /** The time after which the session expires regardless of activity, from 1,000 ms to 400 days. */
  readonly absoluteTimeoutMs?: number;
  /**
   * The latest time at which the session expires, in milliseconds since the Unix epoch. For
   * example, pass `exp * 1000` of an identity provider's token.
   */
  readonly notAfterMs?: number;
}

/** The option that makes a password reset stop a login in progress. */
export interface GuardedLogin {
  /**
   * The result of `beginLogin`, taken before the credentials were read. The call then fails with
   * `session-not-live` if the subject's sessions were revoked or changed since, or the marker has
   * expired, and with `behind` if that cannot be checked. An explicit `undefined` is an error.
   */
  readonly loginMarker?: string;
  /** Checks the login in the same way without `beginLogin`. The web adapters set it. */
  readonly loginStart?: LoginStart;
}

/** What a client knew of the revocation log when a login began. */
export interface LoginStart {
  /** For each partition, a revision that the log had reached before the credentials were read. */
  readonly position: readonly Revision[];
  /** The time since then, in milliseconds. */
  readonly ageMs: number;
  /** The revisions of up to 100 of the login's own calls, whose events do not refuse it. */
  readonly ownCalls?: readonly Revision[];
}

/**
 * The options of `create`. Without a `subject` key, the session is anonymous. An explicit
 * `subject: undefined` is an error unless `anonymous` is `true`.
 */
export interface CreateOptions extends GivenOwner, CreateDetails, GuardedLogin {
  /**
   * The same subject's session that was just revoked with the reason `replaced` and the initiating
   * entity `user`. The new session inherits its private attributes, unless `privateAttributes` are
   * those of a new login. A later revocation of that session by its id ends the new one too. If such
   * a revocation came first, the call fails with `session-not-live`.
   */
  readonly predecessor?: Predecessor | undefined;
}

/** The session that a new one continues. */
export interface Predecessor extends Pick<UpdateOptions, "baseVersion"> {
  /** A token of that session. */
  readonly token: TokenLike;
  /**
   * Set this to `true` if the new session's data comes only from `baseVersion`, and no credential was
   * checked. `updateSubject` then does not refuse the `loginMarker`.
   */
  readonly continuesLogin?: boolean | undefined;
  /**
   * The `revision` of that session's revocation. Without a `loginMarker`, the creation then fails if a
   * later revocation of its subject, device or tenant would have ended that session.
   */
  readonly replacedAt?: Revision | undefined;
  /** The revisions of up to 100 revocations of your own, which `replacedAt` skips. */
  readonly ownRevocations?: readonly Revision[] | undefined;
  /** Set this to `true` if the new session must not outlive that session's absolute deadline. */
  readonly keepsDeadline?: boolean | undefined;
}

/** Keys and values, as a plain object or as a map such as `session.attributes`. */
export type Attributes = Readonly<Record<string, string>> | ReadonlyMap<string, string>;

/** The data of a new session. */
export interface SessionData {
  /** The application's own keys and values. The session's policy limits their number and size. */
  readonly attributes?: Attributes;
  /**
   * Secrets such as a refresh token, which only `getPrivate` returns. They must be enabled in the
   * authority's configuration.
   */
  readonly privateAttributes?: Attributes;
  /**
   * The login at an OpenID Connect provider, so that a logout there ends the session. If that
   * logout has already happened, the call fails with `provider-logged-out`.
   */
  readonly provider?: ProviderLogin;
  /**
   * Your own name for the session, 1 to 1,024 bytes, by which `lookup` finds it. It is not a
   * credential and need not be unique.
   */
  readonly label?: string;
}

/** The options of `importSession`. */
export type ImportOptions = Omit<
  CreateOptions,
  "privateAttributes" | "provider" | "label" | "predecessor" | keyof GuardedLogin
>;

/** The properties of a new session, apart from its subject. */
export interface CreateDetails
  extends RequestOptions, AuthenticationFacts, LifetimeOptions, SessionData {
  /** The name of a policy in the authority's configuration. Defaults to `"default"`. */
  readonly policy?: string;
  /**
   * The application that the session is for, at most 128 bytes. Validations can require it with
   * `audienceClientIds`.
   */
  readonly clientId?: string;
  /** The device that the user logged in from. */
  readonly device?: DeviceOptions;
  /**
   * The service and process that create the session, at most 128 bytes. Defaults to the client's
   * `clientName` and `instanceId`, joined by a slash.
   */
  readonly origin?: string;
  /** The application's own keys and values. The session's policy limits their number and size. */
  readonly attributes?: Attributes;
  /** The party acting on the subject's behalf, such as a support agent, at most 256 bytes. */
  readonly actor?: string;
}

/**
 * The device to record in a session. `null` counts as absent, so you can pass the value of a
 * missing header directly.
 */
export interface DeviceOptions {
  /** A stable identifier of the device, at most 128 bytes. */
  readonly id?: string | null;
  /** A human-readable name. It is truncated to 256 bytes. */
  readonly name?: string | null;
  /**
   * The device's IP address. A value longer than 64 bytes, such as a whole `X-Forwarded-For` chain,
   * is dropped.
   */
  readonly ipAddress?: string | null;
  /** The device's `User-Agent` header. Only the first 512 bytes are stored and compared. */
  readonly userAgent?: string | null;
}

/** The options of `list`. */
export interface ListOptions {
  /** The maximum number of sessions per page, up to 500. Defaults to 50. */
  readonly pageSize?: number;
  /** The `nextPageToken` of the previous page. Omit it for the first page. */
  readonly pageToken?: string;
  /** Lists only the sessions of this device. An explicit `undefined` is an error. */
  readonly deviceId?: string;
  /** Cancels the call, which then rejects with the reason `cancelled`. */
  readonly signal?: AbortSignal;
}

/** The options of `lookup`. */
export interface LookupOptions {
  /** The client id that the sessions were created with. By default, they must have none. */
  readonly clientId?: string | undefined;
  /** Cancels the call, which then rejects with the reason `cancelled`. */
  readonly signal?: AbortSignal;
}

/** The options of `exchange`. */
export interface ExchangeOptions extends RequestOptions {
  /**
   * If `true`, an exchange that would revoke the session as token reuse has the outcome `rotated`
   * and changes nothing. Defaults to `false`.
   */
  readonly harmlessIfLate?: boolean;
}

/** The options of `get`, `getPrivate` and `history`. */
export interface GetOptions extends OwnerCondition {
  /**
   * Returns only the attributes with these 1 to 64 keys, plus any that match `prefix`. Without
   * either option, all attributes are returned.
   */
  readonly keys?: readonly string[];
  /**
   * Returns only the attributes whose keys start with this prefix, such as `"ui_state/"`, plus any
   * listed in `keys`.
   */
  readonly prefix?: string;
  /** Cancels the call, which then rejects with the reason `cancelled`. */
  readonly signal?: AbortSignal;
}

/** The options of `recover`. */
export interface RecoverOptions extends RequestOptions {
  /**
   * The version from the session's `history` whose attributes the new session gets. If that version
   * is no longer stored, the call fails with `invalid-field` and the recovery token stays usable.
   * Defaults to the latest attributes.
   */
  readonly restoreVersion?: number;
}

/** The options of `update`. */
export interface UpdateOptions extends RequestOptions, OwnerCondition {
  /** The attributes to add or overwrite. The session's policy limits their number and size. */
  readonly set?: Attributes;
  /** The keys of the attributes to remove. A key must not also be in `set`. */
  readonly remove?: readonly string[];
  /** The private attributes to add or overwrite. */
  readonly setPrivate?: Attributes;
  /** The keys of the private attributes to remove. A key must not also be in `setPrivate`. */
  readonly removePrivate?: readonly string[];
  /**
   * The new idle timeout, from 1,000 ms to 400 days. It counts from now, and is reduced to the
   * policy's idle timeout and the session's `maxIdleTimeoutMs`. The result has the timeout in
   * effect. An explicit `undefined` is an error.
   */
  readonly idleTimeoutMs?: number;
  /**
   * Makes the update a compare-and-set: it fails with `version-conflict` unless the session has
   * this version. An explicit `undefined` is an error.
   */
  readonly expectedVersion?: number;
  /**
   * The version from which the new attributes were derived. The call fails with `version-conflict` if
   * `updateSubject` has changed the session since. An explicit `undefined` is an error.
   */
  readonly baseVersion?: number;
  /**
   * By default, a change of the public attributes reaches every cache within the staleness bound.
   *
   * - `true` invalidates the caches even if nothing changes.
   * - `"any-change"` also invalidates them after a write of private attributes or of the idle
   *   timeout. It is the default of the web adapters' `update`.
   * - `false` is for attributes that no other process reads. Other processes can then serve the old
   *   values until their cache entry or signed session expires.
   */
  readonly invalidateCaches?: boolean | "any-change";
}

/** The options of `updateSubject`. */
export interface UpdateSubjectOptions
  extends RequestOptions, Pick<UpdateOptions, "remove">, Pick<RevocationOptions, "propagation"> {
  /** The attributes to add or overwrite. Each session's policy limits their number and size. */
  readonly set?: Attributes;
}

/** The options of `beginLogin`. */
export type BeginLoginOptions = Omit<RequestOptions, "requestId">;

/**
 * The options of `rotate`. `policy`, `device`, `loginMarker`, the lifetime options and the session
 * data apply to the new session that `bindSubject` creates, and are allowed only together with it.
 * Attributes are added to those that the new session inherits. A `periodic` rotation accepts neither
 * `bindSubject` nor authentication data.
 */
export interface RotateOptions
  extends RequestOptions, AuthenticationFacts, LifetimeOptions, SessionData, GuardedLogin {
  /** The reason for the rotation, which decides whether the old token gets a grace period. */
  readonly trigger: RotationTrigger;
  /**
   * Logs an anonymous session in as this subject, 1 to 256 bytes. The result is a new session with
   * a new id. An explicit `undefined` is an error, because the session would stay anonymous.
   */
  readonly bindSubject?: string;
  /**
   * The policy of the new session. By default, the new session keeps the anonymous session's
   * policy, unless that policy names another one in `login_policy`.
   */
  readonly policy?: string;
  /** The device that the user logged in from. Defaults to the anonymous session's device. */
  readonly device?: DeviceOptions;
  /** The keys of the anonymous session's attributes that the new session does not inherit. */
  readonly removeAttributes?: readonly string[];
}

/** The options that all revocations share. */
export interface RevocationOptions extends RequestOptions {
  /** The reason to record for the revocation. Defaults to `"unspecified"`. */
  readonly reason?: RevocationReason;
  /** The kind of party that initiated the revocation. Defaults to `"unspecified"`. */
  readonly initiatingEntity?: InitiatingEntity;
  /** A note for the audit trail, at most 512 bytes. It is never shown to the user. */
  readonly reasonAdmin?: string;
  /** A message for the user, at most 512 bytes. */
  readonly reasonUser?: string;
  /**
   * How far the revocation should spread before the call returns. Check `achieved` in the result,
   * because the call can return with a lower level at its deadline. Defaults to `"committed"`.
   */
  readonly propagation?: Propagation;
}

/** The options of `revokeProviderSessions`. */
export type RevokeProviderOptions = Omit<RevocationOptions, "propagation" | "requestId">;

/** The options of `revoke`. */
export interface RevokeOptions extends RevocationOptions, OwnerCondition {}

/**
 * The session to revoke, named by its id or by one of its tokens. You can also pass a
 * {@link Session}, or the result of `create`, `rotate`, `recover` or `exchange`.
 */
export type RevokeTarget =
  | {
      /** The id of the session to revoke. */
      readonly sessionId: string;
    }
  | {
      /** A token of the session to revoke. */
      readonly token: TokenLike;
    };

/** The options of `revokeSubject`. Pass at most one of `exceptSessionId` and `deviceId`. */
export interface RevokeSubjectOptions extends RevocationOptions {
  /**
   * A live session of the subject to exempt, usually the current one. If you pass `undefined`
   * explicitly, no session is exempt, and the client logs a warning the first time.
   */
  readonly exceptSessionId?: string | undefined;
  /** Revokes only the sessions of this device. An explicit `undefined` is an error. */
  readonly deviceId?: string;
}

/**
 * The options of `revokeTenant`. A session is revoked if it matches all the filters. An explicit
 * `undefined` for a filter or for `dryRun` is an error, because ignoring it could revoke all of the
 * tenant's sessions.
 */
export interface RevokeTenantOptions extends RevocationOptions {
  /** Revokes only the sessions that were created with this client id. */
  readonly clientId?: string;
  /**
   * Revokes only the sessions created before this time, in milliseconds since the Unix epoch. It
   * must not be in the future.
   */
  readonly createdBeforeMs?: number;
  /** If `true`, counts the matching sessions without revoking them. Defaults to `false`. */
  readonly dryRun?: boolean;
}
