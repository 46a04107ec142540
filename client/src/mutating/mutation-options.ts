import type {
  InitiatingEntity,
  Propagation,
  RevocationReason,
  RotationTrigger,
} from "../base/session.js";
import type { TokenLike } from "../base/token.js";
import type { GivenOwner, OwnerCondition } from "./owner.js";

/** The options of every call. */
export interface RequestOptions {
  /**
   * Idempotency key, at most 64 printable ASCII characters. A repeat with the
   * same key and arguments within ten minutes changes nothing.
   *
   * @default a new one for each call, kept over this library's own retries; also if it is empty
   */
  readonly requestId?: string;
  /**
   * The longest time that the call may take, in ms.
   *
   * @default the client's `deadlineMs`, and for `everywhere` the time more that the authority needs:
   * twice the staleness bound and 5 s, or what it told of a revocation before, if that is longer
   */
  readonly deadlineMs?: number;
  /** Ends the call. It is then unknown if the call was applied. */
  readonly signal?: AbortSignal;
}

/** The issuer's statement of how the subject proved who they are. */
export interface AuthenticationFacts {
  /** Authenticator assurance level, 0 (not stated) to 3. */
  readonly aal?: number;
  /** Authentication methods, as in RFC 8176. */
  readonly amr?: readonly string[];
  /** The time at which the subject proved who they are, in ms since the Unix epoch. */
  readonly authenticatedAtMs?: number;
}

/**
 * A shorter life for one session than its policy gives it. Of each two times the shorter one
 * holds. An option that is given and missing is refused: the session would live longer.
 */
export interface LifetimeOptions {
  /** The longest time between two uses, in ms, at least 1,000. */
  readonly idleTimeoutMs?: number;
  /** The longest life however much it is used, in ms, at least 1,000. */
  readonly absoluteTimeoutMs?: number;
  /**
   * The end at the latest, in ms since the Unix epoch, such as that of the login at an identity
   * provider: 1,000 times the `exp` of its token.
   */
  readonly notAfterMs?: number;
}

/** A session to create. Without a `subject` it is anonymous; `subject: undefined` is refused. */
export interface CreateOptions extends GivenOwner, CreateDetails {}

/** The facts of a session to create besides its owner. */
export interface CreateDetails extends RequestOptions, AuthenticationFacts, LifetimeOptions {
  /** The name of a configured policy. @default "default" */
  readonly policy?: string;
  /** The application that asks. */
  readonly clientId?: string;
  readonly device?: DeviceOptions;
  /** The service and instance that create it. @default the client's name and instance */
  readonly origin?: string;
  /** Small facts of the application, at most 8 KiB in total. */
  readonly attributes?: Readonly<Record<string, string>>;
  /** The party that acts for the subject. */
  readonly actor?: string;
}

/**
 * The device that a session lives on. A value of a request's header may be null, as a header
 * that is not there is.
 */
export interface DeviceOptions {
  /** A stable identifier of the device, at most 128 bytes. */
  readonly id?: string | null;
  /** A name for people. Of a longer one the first 256 bytes are kept. */
  readonly name?: string | null;
  /** The address of the device. One of more than 64 bytes is none: a chain of proxies names many. */
  readonly ipAddress?: string | null;
  /** The user agent. Of a longer one the first 512 bytes are kept, and compared. */
  readonly userAgent?: string | null;
}

/** The page of sessions to list. */
export interface ListOptions {
  /** The number of sessions on a page, at most 500. @default 50 */
  readonly pageSize?: number;
  /** The `nextPageToken` of the page before. */
  readonly pageToken?: string;
  /** Only those on this device. Given and missing, it is refused: without it all are listed. */
  readonly deviceId?: string;
  readonly signal?: AbortSignal;
}

/** The session to read. */
export interface GetOptions extends OwnerCondition {
  /** Only the attributes with these keys, 1 to 64, and those of `prefix`. @default all */
  readonly keys?: readonly string[];
  /** Only the attributes whose keys begin so, such as `"ui_state/"`, and those of `keys`. */
  readonly prefix?: string;
  readonly signal?: AbortSignal;
}

/** The state that a recovered session begins with. */
export interface RecoverOptions extends RequestOptions {
  /**
   * A version of the session's `history`, whose attributes are restored. One that is not kept fails
   * as `invalid-field` and spends nothing. @default the last
   */
  readonly restoreVersion?: number;
}

/** A change of a session's attributes. */
export interface UpdateOptions extends RequestOptions, OwnerCondition {
  readonly set?: Readonly<Record<string, string>>;
  readonly remove?: readonly string[];
  /**
   * The version that the session must have; otherwise the call fails as `version-conflict`.
   * An explicit `undefined` checks nothing and logs a warning.
   */
  readonly expectedVersion?: number | undefined;
  /** True if every cache must forget what it holds of the session. @default false */
  readonly invalidateCaches?: boolean;
}

/**
 * The reason to replace a token, and facts to raise with it. Policy, lifetime and device are those
 * of the new session that `bindSubject` makes, and are only taken with it.
 */
export interface RotateOptions extends RequestOptions, AuthenticationFacts, LifetimeOptions {
  readonly trigger: RotationTrigger;
  /**
   * Binds an anonymous session to this subject, 1 to 256 bytes: a new session with a new id.
   * Given and missing, it is refused: the session would stay anonymous.
   */
  readonly bindSubject?: string;
  /**
   * The name of a configured policy.
   *
   * @default the one that the anonymous session's policy names for logins, or that policy itself
   */
  readonly policy?: string;
  /** The device that the login came from. @default the anonymous session's */
  readonly device?: DeviceOptions;
}

/** The reason for ending sessions, and how far that must reach before the call returns. */
export interface RevocationOptions extends RequestOptions {
  readonly reason?: RevocationReason;
  readonly initiatingEntity?: InitiatingEntity;
  /** A sentence for the record, at most 512 bytes, never shown to the user. */
  readonly reasonAdmin?: string;
  /** A sentence for the user, at most 512 bytes. */
  readonly reasonUser?: string;
  /**
   * The reach that the revocation should have when the call returns. `achieved` in the result says
   * how far it got by the deadline, and never more.
   *
   * @default "committed"
   */
  readonly propagation?: Propagation;
}

/** The reason for ending a session, and whose it must be. */
export interface RevokeOptions extends RevocationOptions, OwnerCondition {}

/** The session to end: named by its id or by any token of it, or a `Session` or `CreatedSession`. */
export type RevokeTarget = { readonly sessionId: string } | { readonly token: TokenLike };

/** The sessions of a subject to end: all, all but one, or those of one device. */
export interface RevokeSubjectOptions extends RevocationOptions {
  /** The session to exempt. An explicit `undefined` exempts none and logs a warning. */
  readonly exceptSessionId?: string | undefined;
  /** Only the sessions of this device. An explicit `undefined` is refused. */
  readonly deviceId?: string;
}

/**
 * The sessions of the tenant to end: all, or those that meet every option given. An option that is
 * given and missing is refused: without it all of them end.
 */
export interface RevokeTenantOptions extends RevocationOptions {
  /** Only those of this client. */
  readonly clientId?: string;
  /** Only those created before this instant, in ms since the Unix epoch. Not in the future. */
  readonly createdBeforeMs?: number;
  /** True: they are only counted. */
  readonly dryRun?: boolean;
}
