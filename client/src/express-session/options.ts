import type { Request } from "express";

import { argumentError, wrongValue } from "../base/invalid-argument.ts";
import {
  callback,
  flag,
  listOf,
  type OptionValidator,
  name,
  numberInRange,
  oneOf,
  text,
  withMethods,
} from "../options/option-validators.ts";
import { nested, readOptions, type Schema } from "../options/read-options.ts";
import { type CsrfOptions, type GateOptions, gateOptionSchema } from "../web/gate-options.ts";
import type { LoginOptions } from "../web/request-session.ts";
import { cookieName, type CookieOptions } from "../web/session-cookies.ts";
import { IDLE_MAX_MS, type SessionValues } from "./session-data.ts";

/** The methods of an express-session store that are needed to move its sessions. */
export interface OldStore {
  /** Reads a session. */
  get(id: string, done: (error: unknown, values?: SessionValues | null) => void): unknown;
  /** Deletes a session. */
  destroy(id: string, done: (error?: unknown) => void): unknown;
  /** Writes a session: for the `SessionStore`'s `set`, and an empty one in place of a revoked one. */
  set?(id: string, values: never, done: (error?: unknown) => void): unknown;
  /** Extends a session's life. */
  touch?(id: string, values: never, done: (error?: unknown) => void): unknown;
}

/** The options of a `SessionStore`. */
export interface SessionStoreOptions {
  /**
   * The store that you used with express-session. Each session moves at its next request. The store's
   * timeout, such as `ttl`, applies to moved and new sessions if it is shorter than Coatcheck's.
   */
  readonly oldStore?: OldStore;
  /** The application's `clientId`. It is needed only in a process that has no middleware. */
  readonly clientId?: string;
  /**
   * Set this to `true` if no live session was created by an SDK or authority without the index of
   * `req.sessionID`. `destroy` then succeeds for an unknown id. Defaults to `false`.
   */
  readonly allIndexed?: boolean;
  /**
   * The application's `subject`. It applies only in a process that has no middleware. Without it, the
   * store recognises only Passport's user, and `get` fails for any other record of `oldStore`.
   */
  readonly subject?: SessionOptions["subject"];
  /** The application's `keepStoredSubject`. It applies only in a process that has no middleware. */
  readonly keepStoredSubject?: boolean;
}

/** express-session's `cookie` option. */
export interface SessionCookieOptions {
  /** The cookie's lifetime and the session's idle timeout, in ms. */
  readonly maxAge?: number | null | undefined;
  /** When the cookie expires, if there is no `maxAge`. */
  readonly expires?: Date | null | undefined;
  /** Shares the cookie with a domain and all its subdomains. */
  readonly domain?: string | undefined;
  /** Defaults to `"lax"`. `true` means `"strict"`, and `"auto"` means `"none"` over HTTPS. */
  readonly sameSite?: boolean | "lax" | "strict" | "none" | "auto" | undefined;
  /**
   * Defaults to `true`, unlike in express-session. Use `false` only for development and tests.
   * `"auto"` follows the protocol of each request.
   */
  readonly secure?: boolean | "auto" | undefined;
  /** Adds the `Partitioned` attribute. */
  readonly partitioned?: boolean | undefined;
  /** Ignored with a warning, unless it is `/`. */
  readonly path?: string | undefined;
  /** Ignored with a warning, unless it is `true`. */
  readonly httpOnly?: boolean | undefined;
  /** Ignored with a warning. */
  readonly priority?: string | undefined;
}

/** The details of a login that the `login` option can add. */
export type LoginDetails = Omit<
  LoginOptions,
  "subject" | "attributes" | "removeAttributes" | "label"
>;

/** The gate's options that this adapter passes on. */
type SharedOptions = Pick<
  GateOptions<Request>,
  | "rotation"
  | "passive"
  | "alwaysHttps"
  | "guardLogin"
  | "clientId"
  | "tenantId"
  | "binding"
  | "maxStaleOnErrorMs"
  | "logger"
  | "clock"
>;

/**
 * The options of express-session, and those that Coatcheck adds. Unlike in the other adapters,
 * a request without a session cookie skips the origin check unless you set `csrf`, and only sessions
 * with the adapter's `clientId` are accepted. Calls by subject span client ids, so separate user
 * tables need separate tenants.
 */
export interface SessionOptions extends SharedOptions {
  /**
   * Identifies the logged-in user, so that `revokeSubject` finds the session. A function receives the
   * session's data after a round trip through JSON, and returns the user's id, as a string or an
   * integer, or `undefined` for a visitor. `"passport"` selects Passport's user. `false` is for a site
   * without users. If Passport logs a user in there anyway, that user is still the subject.
   */
  readonly subject: ((values: SessionValues) => unknown) | "passport" | false;
  /**
   * Keeps a session whose subject differs by design from the result of `subject`, as when another
   * application has created it. `revokeSubject` finds such a session only by its stored subject. An
   * anonymous session whose data names a user still ends. Defaults to `false`, which revokes both.
   */
  readonly keepStoredSubject?: boolean;
  /**
   * Returns further details for the session of a user who logs in, such as `provider`. When the
   * same user is logged in again, a later `authenticatedAtMs` or a step-up's `aal` counts as a new
   * authentication, so return them only in a request that has checked a credential.
   */
  readonly login?: (
    values: SessionValues,
    request: Request,
  ) => LoginDetails | undefined | Promise<LoginDetails | undefined>;
  /**
   * Protection against cross-site request forgery. By default, the origin check applies to requests
   * with the old or the new session cookie. With this option, it applies to all requests, so select
   * each cross-site callback with `exempt`.
   */
  readonly csrf?: CsrfOptions<Request>;
  /** The policy of new sessions. Defaults to `"express-session"`. */
  readonly policy?: string;
  /**
   * A `SessionStore`, whose `oldStore` is the store that you used with express-session. Passing that
   * store itself also moves its sessions, but causes a warning, because its methods cannot end them.
   */
  readonly store?: OldStore | undefined;
  /**
   * The idle timeout of a session whose cookie has no lifetime, like a store's `ttl`. Defaults to one
   * day, or to the old store's timeout if that is shorter.
   */
  readonly defaultIdleTimeoutMs?: number;
  /**
   * The protections of the old store that you have replaced or do without. Coatcheck cannot apply them,
   * so the middleware does not start while the old store has one that is not listed here.
   */
  readonly acknowledgeDropped?: readonly ("ttlFunction" | "disableTouch" | "encryption")[];
  /** Verifies express-session's old cookies. Defaults to the secret of cookie-parser. */
  readonly secret?: string | Buffer | readonly (string | Buffer)[] | undefined;
  /** The name of express-session's old cookie. The new cookie's name is derived from it. */
  readonly name?: string | undefined;
  /**
   * Gives the new cookie exactly `name`, for a host that forwards only that cookie. It then replaces
   * the old cookie, so instances that still run express-session no longer see the login.
   */
  readonly exactName?: boolean | undefined;
  /** An older name for `name`. */
  readonly key?: string | undefined;
  /** The cookie's attributes. */
  readonly cookie?: SessionCookieOptions | undefined;
  /** Generates `req.sessionID`, which is not a credential. */
  readonly genid?: ((request: Request) => string) | undefined;
  /** Whether `secure: "auto"` trusts `X-Forwarded-Proto`. Defaults to Express's `trust proxy`. */
  readonly proxy?: boolean | undefined;
  /** Ignored with a warning if it is `true`. */
  readonly resave?: boolean | undefined;
  /** Renews the cookie with every response. */
  readonly rolling?: boolean | undefined;
  /** Whether a new session is saved even if the request did not change it. Defaults to `true`. */
  readonly saveUninitialized?: boolean | undefined;
  /** What deleting `req.session` does to the stored session. Defaults to `"keep"`. */
  readonly unset?: "destroy" | "keep" | undefined;
}

/** express-session accepts any truthy value for its flags. */
const truthy: OptionValidator<boolean> = (input) => Boolean(input);

const GATE = gateOptionSchema<Request>();

/** express-session treats a falsy value as a missing option. */
function unlessFalsy<Value>(validator: OptionValidator<Value>): OptionValidator<Value> {
  return (input, option, siblings) =>
    truthy(input, option) ? validator(input, option, siblings) : (undefined as never);
}

const sameSiteName = unlessFalsy((input, option) =>
  oneOf({ lax: 1, strict: 1, none: 1, auto: 1 })(text(input, option).toLowerCase(), option),
);

const COOKIE: Schema<SessionCookieOptions> = {
  maxAge: (input, option) => {
    if (typeof input === "number" && Number.isFinite(input)) return input;
    if (input === null || input === false || input === "") return null;
    throw wrongValue(option, "a number of milliseconds, or null", input);
  },
  expires: (input, option) => {
    if (input instanceof Date && !Number.isNaN(input.getTime())) return input;
    if (!truthy(input, option)) return null;
    throw wrongValue(option, "a valid Date, or null", input);
  },
  domain: unlessFalsy((input, option) => text(input, option).toLowerCase()),
  sameSite: (input, option) => (typeof input === "boolean" ? input : sameSiteName(input, option)),
  secure: (input, option) => (input === "auto" ? input : truthy(input, option)),
  partitioned: truthy,
  path: unlessFalsy(text),
  httpOnly: truthy,
  priority: unlessFalsy(text),
};

const cookieOptions = unlessFalsy((input, option, siblings) => {
  if (typeof input !== "function") return nested(COOKIE)(input, option, siblings);
  throw argumentError(
    option,
    "Invalid cookie: a function is not supported. Pass an object, and set req.session.cookie.maxAge in a handler to vary the lifetime",
  );
});

/** The validator for an express-session store. */
export const anyStore: OptionValidator<OldStore> = unlessFalsy(
  withMethods("an express-session store", ["get", "destroy"]),
);

/** The validator for `subject`. */
export const subjectOption: OptionValidator<SessionOptions["subject"]> = (input, option) => {
  if (typeof input === "function" || input === "passport" || input === false)
    return input as SessionOptions["subject"];
  throw argumentError(
    option,
    `${input === undefined ? "Missing" : "Invalid"} subject: revokeSubject needs it to find a user's sessions. ` +
      'Set subject: (values) => values.userId if a login sets req.session.userId, subject: "passport" if Passport logs users in, or subject: false if the site has no users',
  );
};

const OPTIONS: Schema<SessionOptions> = {
  subject: subjectOption,
  keepStoredSubject: flag,
  login: callback(),
  policy: name,
  store: anyStore,
  defaultIdleTimeoutMs: numberInRange(1_000, IDLE_MAX_MS, "ms"),
  acknowledgeDropped: listOf(oneOf({ ttlFunction: 1, disableTouch: 1, encryption: 1 }), 0, 3),
  secret: unlessFalsy((input, option) => {
    const secrets: unknown[] = [input].flat().filter(Boolean);
    if (secrets.length > 0 && secrets.every(isSecret)) return secrets;
    throw wrongValue(option, "a string, a Buffer, or a non-empty array of them", input);
  }),
  name: unlessFalsy(cookieName),
  exactName: flag,
  key: unlessFalsy(cookieName),
  cookie: Object.assign(cookieOptions, { members: COOKIE }),
  genid: unlessFalsy(callback()),
  proxy: truthy,
  resave: truthy,
  rolling: truthy,
  saveUninitialized: truthy,
  unset: unlessFalsy(oneOf({ destroy: true, keep: true })),
  csrf: GATE.csrf,
  rotation: GATE.rotation,
  passive: GATE.passive,
  alwaysHttps: GATE.alwaysHttps,
  guardLogin: GATE.guardLogin,
  clientId: GATE.clientId,
  tenantId: GATE.tenantId,
  binding: GATE.binding,
  maxStaleOnErrorMs: GATE.maxStaleOnErrorMs,
  logger: GATE.logger,
  clock: GATE.clock,
};

/** Validates the options, and emits a process warning for each one that has no effect. */
export function readSessionOptions(input: SessionOptions): SessionOptions {
  const options = readOptions(truthy(input, "options") ? input : {}, OPTIONS);
  subjectOption(options.subject, "subject");
  const { path = "/", httpOnly = true, priority, sameSite } = options.cookie ?? {};
  const ignored = [
    options.resave === true && "resave: true, because only changed keys are written",
    path !== "/" &&
      "cookie.path, because the session cookie always covers the whole site. Give each application on a host its own name and clientId",
    !httpOnly && "cookie.httpOnly: false, because scripts must not read the session token",
    priority !== undefined && "cookie.priority, because the session cookie never has one",
    sameSite === false && 'cookie.sameSite: false, and uses "lax". Set "none" for cross-site use',
  ];
  for (const explanation of ignored) {
    if (explanation !== false) process.emitWarning(`Coatcheck ignores ${explanation}`);
  }
  return options;
}

/** Returns the name of express-session's cookie. */
export function oldCookieName({ name, key }: SessionOptions): string {
  return name ?? key ?? "connect.sid";
}

/** Returns the gate's cookie options for requests with or without HTTPS. */
export function gateCookie(options: SessionOptions, secure: boolean): CookieOptions {
  const { domain = "", partitioned = false, sameSite = "lax" } = options.cookie ?? {};
  const prefix = domain === "" ? "__Host-" : "__Secure-";
  // Applications on one host have different names, and must not get the same cookie.
  const baseName = (options.name ?? options.key)?.replace(/^__(?:host|secure)-/i, "");
  const isAuto = options.cookie?.secure === "auto";
  return {
    ...(baseName !== undefined && { name: `${secure ? prefix : ""}coatcheck-${baseName}` }),
    ...(options.exactName === true && { name: oldCookieName(options), exactName: true }),
    ...(domain !== "" && { domain }),
    secure,
    partitioned: partitioned && (secure || !isAuto),
    sameSite: toSameSite(isAuto && sameSite === "none" ? "auto" : sameSite, secure),
    // The adapter adds the lifetime of `req.session.cookie` instead.
    persistent: () => false,
  };
}

function toSameSite(
  input: NonNullable<SessionCookieOptions["sameSite"]>,
  secure: boolean,
): NonNullable<CookieOptions["sameSite"]> {
  if (input === "auto") return secure ? "none" : "lax";
  if (typeof input === "boolean") return input ? "strict" : "lax";
  return input;
}

function isSecret(input: unknown): input is string | Buffer {
  return (typeof input === "string" || Buffer.isBuffer(input)) && input.length > 0;
}
