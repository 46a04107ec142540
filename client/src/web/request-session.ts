import type { Session } from "../base/session.ts";
import type { FollowOptions } from "../follow/attribute-listener.ts";
import type { Follow } from "../follow/followers.ts";
import type {
  AuthenticationFacts,
  CreateDetails,
  LifetimeOptions,
  RevocationOptions,
  RotateOptions,
  SessionData,
  UpdateOptions,
} from "../mutations/mutation-options.ts";
import type { CreatedSession } from "../mutations/mutation-results.ts";
import type { Validation } from "../validation/validation.ts";
import type { Rule } from "./gate-options.ts";

/**
 * A session and its new tokens. The adapter sets the cookie itself, so you need `token` only for
 * clients that do not use cookies.
 */
export type Issued = Pick<CreatedSession, "session" | "token" | "recoveryToken">;

/**
 * The options of `ensureAnySession`. The policy defaults to `"anonymous"`, and the device's IP
 * address and user agent default to those of the request.
 */
export type StartOptions = Omit<CreateDetails, "requestId">;

/** The options of `login`. `authenticatedAtMs` defaults to the current time. */
export interface LoginOptions
  extends
    AuthenticationFacts,
    LifetimeOptions,
    SessionData,
    Pick<StartOptions, "policy" | "device">,
    Pick<RotateOptions, "removeAttributes"> {
  /** The user who has just authenticated, 1 to 256 bytes. */
  readonly subject: string;
}

/**
 * The options of a handler's `rotate`. With the trigger `reauthentication`, `authenticatedAtMs`
 * defaults to the current time.
 */
export interface RenewOptions extends AuthenticationFacts {
  /** The reason for replacing the token. */
  readonly trigger: Exclude<RotateOptions["trigger"], "periodic" | "login">;
}

/**
 * The session of one request, and the operations that a handler can perform on it. The adapter
 * updates the cookies automatically, even if the handler fails afterwards.
 *
 * The asynchronous methods reject with a {@link SessionRefusal} if the session is missing or
 * insufficient, or if the authority is temporarily unavailable. Other failures reject with the
 * client's own errors. Await these methods before you respond: once the response headers are sent,
 * a method that issues a token rejects and changes nothing.
 */
export interface RequestSession {
  /**
   * The logged-in user's session, or `undefined` if the request has none. It is valid, or stale if
   * the adapter's `maxStaleOnErrorMs` allows that. It holds a guest's anonymous session only after a
   * rule with `allowAnonymous`, and in the express-session replacement.
   */
  readonly session: Session | undefined;
  /**
   * The request's session, whether it is a user's or a guest's. Use it for a guest's data, such as a
   * cart, and as a cache key. It proves no login, and all guests have the subject `""`.
   *
   * If a request has read `session` or `validation` and missed its guest there, it must read this
   * member or call `ensureAnySession` before it uses the guest's data. Otherwise these throw an
   * `Error`: a rule with `allowAnonymous`, `update`, a `login` or a later `update` that sets one of
   * the guest's attributes, and the functions that forward or delegate the session.
   */
  readonly anySession: Session | undefined;
  /**
   * The latest validation result for the request's token. It explains why `session` is `undefined`,
   * for a guest with the outcome `anonymous`. It has the kind `stale` if the session could not be
   * confirmed.
   */
  readonly validation: Validation;
  /**
   * Validates the token again and returns the session. Rejects with a {@link SessionRefusal} if the
   * session does not meet the rule. Without a rule, it requires a logged-in user.
   */
  require(rule?: Rule): Promise<Session>;
  /**
   * Returns `anySession`, and creates an anonymous session if the request has none. The adapter
   * creates a session only when a handler asks for one. Requires the `issuer` role.
   */
  ensureAnySession(options?: StartOptions): Promise<Session>;
  /**
   * Starts a session for an authenticated user and sets the cookie. If the request has an anonymous
   * session with the adapter's `clientId`, the new session inherits its attributes. If the request
   * has any other valid session, that session is revoked first. The login fails with 401 if another
   * caller has revoked or changed the user's sessions since the request arrived. Requires the
   * `issuer` and `revoker` roles.
   */
  login(options: LoginOptions): Promise<Issued>;
  /**
   * Revokes the request's session, if it has one, and clears the cookie. If the revocation fails,
   * the cookie is kept so that the user can try again. Requires the `revoker` role.
   */
  logout(options?: RevocationOptions): Promise<void>;
  /**
   * Replaces the token after a step-up authentication or a change of privileges or password. The
   * old token stops working immediately. Requires the `issuer` role.
   */
  rotate(options: RenewOptions): Promise<Issued>;
  /**
   * Changes the session's attributes and returns the updated session. Other processes see the
   * change within the staleness bound, and a short-lived cookie makes sure that the same browser's
   * next request sees it. Requires the `issuer` role.
   *
   * If `updateSubject` has changed a key since the request first read the session, that key keeps its
   * stored value for the whole request. The call then saves the other keys, and rejects with a 409
   * {@link SessionRefusal}. An `expectedVersion` or `baseVersion` replaces this check.
   */
  update(options: UpdateOptions): Promise<Session>;
  /**
   * Uses the recovery cookie to continue a session that expired through inactivity. Call it on the
   * route given in `cookie.recoveryPath`. Requires the `issuer` role.
   */
  recover(): Promise<Session>;
  /**
   * Returns a signal that aborts when the session ends, before the adapter closes the request's
   * stream or socket. Use it to send a last message, or to end another kind of response. The adapter
   * stops watching when the response or its connection closes. After that, this method returns a
   * signal that has already aborted.
   */
  follow(options?: FollowOptions): Follow;
  /**
   * Returns a CSRF token for the `_csrf` form field or the `X-CSRF-Token` header. It is empty if
   * the request has no session or `csrf.secrets` is not set.
   */
  csrfToken(): string;
  /**
   * Takes a new marker for this request's login, and returns it. Call it to guard a login that
   * takes several requests, or after the handler has revoked the user's sessions through another
   * service. No earlier revocation then stops the login, so check the credentials after this call,
   * unless you have just reset them. Requires the `issuer` role.
   */
  beginLogin(): Promise<string>;
  /**
   * Makes this request's login use a marker that `beginLogin` returned in an earlier request. Throws
   * an `InvalidArgumentError` if the marker is missing.
   */
  continueLogin(loginMarker: string): void;
}
