import type { Session } from "../base/session.js";
import type { Follow } from "../following/followers.js";
import type {
  AuthenticationFacts,
  CreateDetails,
  LifetimeOptions,
  RevocationOptions,
  RotateOptions,
  UpdateOptions,
} from "../mutating/mutation-options.js";
import type { CreatedSession } from "../mutating/mutation-results.js";
import type { Validation } from "../validating/validation.js";
import type { Rule } from "./gate-options.js";

/** A session with its new token. The cookie is set already; the token is for clients without one. */
export type Issued = Pick<CreatedSession, "session" | "token" | "recoveryToken">;

/** The facts of a new session. The device's address and user agent are the request's. */
export type StartOptions = Omit<CreateDetails, "requestId">;

/** A user who has just proved who they are. `authenticatedAtMs` is now, unless it is given. */
export interface LoginOptions
  extends AuthenticationFacts, LifetimeOptions, Pick<StartOptions, "policy" | "device"> {
  readonly subject: string;
}

/** The reason for a new token, and the facts to raise. A `reauthentication` is dated now. */
export interface RenewOptions extends AuthenticationFacts {
  readonly trigger: Exclude<RotateOptions["trigger"], "periodic" | "login">;
}

/**
 * The session of one request, and what a handler does with it. Cookies follow by themselves, also
 * where the handler fails afterwards.
 *
 * The methods reject with a `SessionRefusal` where the session does not do or the authority cannot
 * be asked, and otherwise as the client's do. Those that hand out a token reject, and change nothing,
 * once the response has begun.
 */
export interface RequestSession {
  /** The valid session, a visitor's too; undefined if there is none. */
  readonly session: Session | undefined;
  /** The last answer about the token, which says why there is no session. */
  readonly validation: Validation;
  /** Returns the session if it is a user's and meets the rule. */
  require(rule?: Rule): Promise<Session>;
  /** Returns the session, and starts an anonymous one if there is none. Nothing else does. */
  ensure(options?: StartOptions): Promise<Session>;
  /** Starts a user's session. A visitor's attributes move into it; another session is ended. */
  login(options: LoginOptions): Promise<Issued>;
  /** Ends the session, if there is one. Where that fails the cookie stays, for another try. */
  logout(options?: RevocationOptions): Promise<void>;
  /** Replaces the token after a step-up or a change of rights or password. The old one ends at once. */
  rotate(options: RenewOptions): Promise<Issued>;
  /** Changes attributes. Unless `invalidateCaches` is false, other instances see them too. */
  update(options: UpdateOptions): Promise<Session>;
  /** Continues a session that ended by idleness, at the route of `cookie.recoveryPath`. */
  recover(): Promise<Session>;
  /** Follows the session until the response or its connection ends: for SSE and WebSocket. */
  follow(): Follow;
  /** Makes a token for the field `_csrf` or the header `X-CSRF-Token`; empty where none is needed. */
  csrfToken(): string;
}
