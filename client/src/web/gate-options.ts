import type { Clock } from "../base/clock.ts";
import type { Logger } from "../base/logger.ts";
import { loggerOption } from "../options/logger-option.ts";
import {
  callback,
  flag,
  listOf,
  matching,
  name,
  notUndefined,
  oneOf,
  numberInRange,
  type OptionValidator,
  withMethods,
} from "../options/option-validators.ts";
import { withRequired, nested, readOptions, type Schema } from "../options/read-options.ts";
import {
  type PresentedBinding,
  type Requirements,
  REQUIREMENTS,
  VALIDATE,
} from "../validation/validate-options.ts";
import { csrfSecrets, trustedOrigin } from "./csrf.ts";
import type { ImportedCookie } from "./imported-cookie.ts";
import { COOKIE, cookieName, type CookieOptions } from "./session-cookies.ts";

/** The options that all web adapters share. `Native` is the framework's request type. */
export interface GateOptions<Native> {
  /** The name and attributes of the session cookie. */
  readonly cookie?: CookieOptions;
  /**
   * Protection against cross-site request forgery. The request's origin is checked even without
   * this option.
   */
  readonly csrf?: CsrfOptions<Native>;
  /**
   * Replaces the token in the session cookie periodically. Requires the `issuer` role. It is off by
   * default.
   */
  readonly rotation?: RotationOptions<Native>;
  /**
   * The cookie of the session store that you are migrating from. If a request has this cookie but
   * no token, the adapter exchanges it for a token. Requires the `issuer` role.
   */
  readonly imported?: ImportedCookie;
  /**
   * Declares that every client uses HTTPS, whatever a proxy reports. The adapter then exchanges an
   * old cookie even if its request seems to have used plain HTTP. Do not set it if a browser can
   * reach the application over plain HTTP, because its old cookie would look stolen there, which
   * revokes its session. Defaults to `false`.
   */
  readonly alwaysHttps?: boolean;
  /**
   * Selects the requests that do not count as activity, such as polls. They are validated as usual,
   * but neither extend the idle timeout nor renew the cookie. The function must be synchronous.
   */
  readonly passive?: (request: Native) => boolean;
  /**
   * Makes a later step of a login fail with an error unless it has the first step's marker from
   * `continueLogin`. It must select the first step of every login, sign-up, provider callback and
   * impersonation, each of which costs a call. A login in one request needs no option. Requires the
   * `issuer` role.
   */
  readonly guardLogin?: (request: Native) => boolean;
  /**
   * The client id of the sessions that this adapter creates. By default, they have none. Calls by
   * subject span client ids, so separate user tables need separate tenants.
   */
  readonly clientId?: string;
  /**
   * Returns the tenant of a request, which must be one of the client's tenants. It is required if
   * the client serves several.
   */
  readonly tenantId?: (request: Native) => string;
  /**
   * Returns a request's device data, such as its device id or its IP address behind a proxy. The
   * result overrides the address and user agent that the adapter reads by default.
   */
  readonly binding?: (request: Native) => PresentedBinding;
  /**
   * Also accepts a bearer delegation token that names this service. Its request skips the device
   * binding, is not activity, and cannot change the session. A function chooses for each request, and
   * must return `true` synchronously. Leave this off wherever users can reach the service.
   */
  readonly acceptDelegation?: boolean | ((request: Native) => boolean);
  /**
   * Return `true` if the request comes from one of your own services. The adapter then checks the
   * session against the device data that `forwardingHeaders` added, instead of that service's own
   * address and user agent. Authenticate the caller here, because a thief could forge that data. By
   * default, forwarded device data is ignored.
   */
  readonly trustForwardedBinding?: (request: Native) => boolean;
  /**
   * What to do with a request whose token cannot be checked. `"refuse"`, the default, responds with
   * 503 on every route. `"continue"` responds with 503 only on routes that require a session. Other
   * routes then run without a session, and can read the reason from `validation`.
   */
  readonly whenUnavailable?: "refuse" | "continue";
  /**
   * If the authority is unreachable or overloaded, accepts a cached session that was last confirmed
   * up to this many milliseconds ago, at most 300,000. A function chooses the limit for each
   * request. The request's `validation` then has the kind `stale`, and its session may have been
   * revoked in the meantime. Changing a stale session fails with 503. Defaults to 0, which disables
   * stale sessions.
   */
  readonly maxStaleOnErrorMs?: number | ((request: Native) => number);
  /**
   * Receives failures that no handler sees, such as a failed periodic rotation. By default, these
   * failures are not logged. If the service lacks the `issuer` role, the adapter always emits a
   * Node process warning.
   */
  readonly logger?: Logger;
  /** Replaces the system clock, for tests. */
  readonly clock?: Clock;
}

/**
 * The options for protection against cross-site request forgery (CSRF). The adapter checks the
 * origin of state-changing requests and WebSocket upgrades even without them.
 */
export interface CsrfOptions<Native> {
  /**
   * Turns on signed CSRF tokens: 1 to 4 secrets of 32 to 1,024 bytes. The first signs new tokens,
   * and all are accepted.
   */
  readonly secrets?: readonly string[];
  /**
   * Up to 256 other origins that may send requests, such as `https://app.example.com`. Wildcards
   * are not supported.
   */
  readonly trustedOrigins?: readonly string[];
  /**
   * Return `true` to skip the CSRF checks for a request that has its own protection, such as an
   * identity provider's callback.
   */
  readonly exempt?: (request: Native) => boolean;
}

/** The options for periodic token rotation. */
export interface RotationOptions<Native> {
  /**
   * The token age that triggers a rotation, in milliseconds. It must be at least 60,000 and longer
   * than any request takes.
   */
  readonly everyMs: number;
  /**
   * Selects the requests that may rotate the token. Exclude requests whose response can take longer
   * than the policy's `rotation_grace`. Defaults to GET requests.
   */
  readonly when?: (request: Native) => boolean;
}

/**
 * A route's requirements on the session. An empty rule requires a valid session that is not
 * anonymous.
 */
export interface Rule extends Requirements {
  /**
   * The client ids to accept, 1 to 1,024 of them. A session that was created with any other client
   * id is refused with `wrong-client`.
   */
  readonly audienceClientIds?: readonly string[];
  /**
   * Whether an anonymous session satisfies the rule. The request's `session` then holds a guest's
   * session too. Defaults to `false`.
   */
  readonly allowAnonymous?: boolean;
  /**
   * Set this to `false` to respond with 503 to a stale session that the adapter's
   * `maxStaleOnErrorMs` accepts. A rule with `minAal`, `maxAuthAgeMs` or `requiredAmr` always does.
   */
  readonly allowStale?: boolean;
  /**
   * Set this to `false` to keep the route's stream or socket open after its session has ended. By
   * default, the adapter closes it. The request's last rule that sets `follow` decides.
   */
  readonly follow?: boolean;
}

/** Validates the adapter's `maxStaleOnErrorMs`, or the result of its function (S-22). */
export const staleLimit: OptionValidator<number> = numberInRange(0, 300_000, "ms");

const RULE: Schema<Rule> = {
  ...REQUIREMENTS,
  audienceClientIds: VALIDATE.audienceClientIds,
  allowAnonymous: flag,
  allowStale: notUndefined(flag),
  follow: flag,
};

/**
 * Validates a rule. Throws `InvalidArgumentError` for a requirement that is misspelt or explicitly
 * undefined.
 */
export function readRule(input: Rule = {}): Rule {
  return readOptions(input, RULE);
}

/** Returns the validators of a gate's options. */
export function gateOptionSchema<Native>(): Schema<GateOptions<Native>> {
  return {
    cookie: nested(COOKIE),
    csrf: nested<CsrfOptions<Native>>({
      secrets: notUndefined(csrfSecrets),
      trustedOrigins: listOf(trustedOrigin, 0, 256),
      exempt: callback(),
    }),
    rotation: withRequired<RotationOptions<Native>>(["everyMs"], {
      everyMs: numberInRange(60_000, Number.MAX_SAFE_INTEGER, "ms"),
      when: callback(),
    }),
    imported: withRequired<ImportedCookie>(["name", "idOf"], {
      name: cookieName,
      idOf: callback(),
      keep: flag,
      domain: matching(/^[\d.a-z-]{1,253}$/, "a lower-case domain name"),
    }),
    alwaysHttps: flag,
    passive: callback(),
    guardLogin: callback(),
    clientId: name,
    tenantId: callback(),
    binding: callback(),
    acceptDelegation: (accept, option) =>
      typeof accept === "function" ? (accept as () => boolean) : flag(accept, option),
    trustForwardedBinding: callback(),
    whenUnavailable: oneOf({ refuse: true, continue: true }),
    maxStaleOnErrorMs: (limit, option) =>
      typeof limit === "function" ? (limit as () => number) : staleLimit(limit, option),
    logger: loggerOption,
    clock: withMethods<Clock>("a Clock", ["monotonicMs", "wallMs"]),
  };
}
