import type { Arrival } from "../base/arrival.ts";
import { andThen, type Awaitable } from "../base/awaitable.ts";
import {
  type FailureReason,
  SessionAuthorityError,
  toSessionAuthorityError,
} from "../base/errors.ts";
import { ageMs, type Instant, instantOf } from "../base/instant.ts";
import type { Session } from "../base/session.ts";
import { DELEGATION_PREFIX, sessionIdOf } from "../base/token.ts";
import type { OwnCalls } from "../mutations/own-calls.ts";
import { untrustedString } from "../options/option-validators.ts";
import type { TenantSessions } from "../session-client.ts";
import type { Admission } from "../validation/delegator.ts";
import { warnOfDelegation } from "../validation/unexpected-delegation.ts";
import {
  type AdapterValidateOptions,
  OUTAGE_MAX_MS,
  type PresentedBinding,
  type Requirements,
  VALIDATE_BODIES,
} from "../validation/validate-options.ts";
import type { Validation } from "../validation/validation.ts";
import { type CookieReach, cookieReach, reachBySite } from "./cookie-reach.ts";
import { decodeForwarded, FORWARDED_HEADER, SIGNED_SESSION_HEADER } from "./forwarding.ts";
import type { GateContext, GateRequest } from "./gate-context.ts";
import { type Rule, staleLimit } from "./gate-options.ts";
import { type RefusalCode, type RefusalDetails, SessionRefusal } from "./refusal.ts";
import { type ConnectionCloser, followToken } from "./request-follower.ts";
import type { Issued } from "./request-session.ts";
import type { RequestStart } from "./request-start.ts";
import { ResponseCookies } from "./response-cookies.ts";
import { readBearer, readBearerToken, readCookie } from "./session-cookies.ts";

/**
 * The temporary failures, which become a 503 refusal. Other errors are passed on to the handler.
 */
export const TRANSIENT_REASONS: ReadonlySet<FailureReason> = new Set([
  "unreachable",
  "timeout",
  "cancelled",
  "closed",
  "unusable-reply",
  "too-many-calls",
  "rate-limited",
  "overloaded",
  "store-full",
  "store-unavailable",
  "store-outcome-unknown",
  "key-unavailable",
  "behind",
  "draining",
  "not-started",
] as const);

/** How long after a stale result a request's further checks do not wait for the authority again. */
const STALE_REUSE_MS = 1_000;

export const NO_TOKEN: Validation = { kind: "invalid", outcome: "no-token" };

type OwnOptions = {
  -readonly [Name in keyof AdapterValidateOptions]: AdapterValidateOptions[Name];
};

/** The marker for a request's login. */
interface RequestLogin {
  /** Rejects with a 503 refusal if no marker could be taken. */
  readonly marker?: Promise<string>;
  /** Set instead if the request may only continue the login of this subject. */
  readonly onlyFor?: string;
  /** True if the handler took the marker, perhaps after it revoked the request's own session. */
  readonly isExplicit?: true;
}

/** One request's token, its latest validation result, and the cookies to set in the response. */
export class VisitState<Native> {
  readonly context: GateContext<Native>;
  readonly request: GateRequest<Native>;
  readonly sessions: TenantSessions;
  readonly binding: PresentedBinding;
  /**
   * Undefined if the token came in `Authorization`, because the cookies may belong to another
   * session.
   */
  readonly cookies: ResponseCookies<Native> | undefined;
  /** True if the `passive` option selects the request. */
  readonly isSelectedPassive: boolean;
  /** Also true if a caller forwarded that choice. It is untrusted, so it may only suppress a touch. */
  readonly isPassive: boolean;
  /** True if `token` is a delegation token that the adapter accepts. */
  readonly isDelegated: boolean;
  /** The untrusted signed session that came with that token. */
  readonly signedSession: string | undefined;
  readonly staleMaxMs: number;
  /** The refusal of the gate's own checks. An error handler may still see the session. */
  gateRefusal: SessionRefusal | undefined;
  token: string | undefined;
  validation = NO_TOKEN;
  hasResponded = false;
  /** True if the handler's `session` and `validation` show a guest too. */
  showsGuest = false;
  /** True if the handler has asked for the session in a way that includes guests. */
  hasReadAnySession = false;
  /** The guest that `session` or `validation` hid when the handler read them. */
  missedGuest: Session | undefined;
  /** The label of the sessions that this request starts. */
  label: string | undefined;
  login: RequestLogin | undefined;
  /** Undefined if the adapter has a fake of the client. */
  arrival: Arrival | undefined;
  readonly ownCalls: OwnCalls;
  /** Set once the request's token has been found valid (P-154). */
  admitted: Admission | undefined;
  /** Set if the handler has a copy of the session's data, which it may have changed. */
  sessionData: { expectSameUser(): void } | undefined;
  /** Set if the adapter can explain a refusal by `maxAuthAgeMs` to the developer. */
  onAuthenticationTooOld: ((state: this, maxAuthAgeMs: number) => void) | undefined;
  /** Set if the adapter closes the connection when the session ends. */
  closer: ConnectionCloser | undefined;
  readonly #cookieHeader: string | undefined;
  /** The session version that the calling service saw. */
  readonly #forwardedVersion: number | undefined;
  /** The result of `validate`, for as long as a guard may reuse it. */
  #reusable: Validation | undefined;
  /** When a call to the authority last ended in a stale result. */
  #staleAt: Instant | undefined;

  constructor(context: GateContext<Native>, request: GateRequest<Native>, start: RequestStart) {
    const { tenantId } = context.options;
    this.sessions =
      tenantId === undefined ? context.sessions : context.sessions.tenant(tenantId(request.native));
    this.ownCalls = start.ownCalls;
    this.arrival = start.arrival;
    const authorization = request.header("authorization");
    const delegation = authorization === undefined ? undefined : readDelegation(context, request);
    this.isDelegated = delegation !== undefined;
    this.signedSession = this.isDelegated ? request.header(SIGNED_SESSION_HEADER) : undefined;
    const bearer = delegation ?? readBearerToken(authorization);
    this.context = context;
    this.request = request;
    const { maxStaleOnErrorMs: limit = 0 } = context.options;
    this.staleMaxMs =
      typeof limit === "number" ? limit : staleLimit(limit(request.native), "maxStaleOnErrorMs");
    this.#cookieHeader = bearer === undefined ? request.header("cookie") : undefined;
    this.token = bearer ?? readToken(context, this.#cookieHeader);
    this.cookies = bearer === undefined ? new ResponseCookies(context, request) : undefined;
    const header = bearer === undefined ? undefined : request.header(FORWARDED_HEADER);
    const forwarded = header === undefined ? undefined : decodeForwarded(header);
    this.#forwardedVersion = forwarded?.version;
    this.isSelectedPassive = Boolean(context.options.passive?.(request.native));
    this.isPassive = this.isSelectedPassive || forwarded?.isPassive === true;
    this.binding =
      forwarded !== undefined && context.options.trustForwardedBinding?.(request.native) === true
        ? forwarded.binding
        : bindingOf(request, context.options.binding?.(request.native));
  }

  get session(): Session | undefined {
    const { validation } = this;
    if (validation.kind === "valid") return validation.session;
    return validation.kind === "stale" && this.staleMaxMs > 0 ? validation.session : undefined;
  }

  /** The token of the user whom the handler serves, even if that session has ended since. */
  get userToken(): string | undefined {
    const { token, admitted } = this;
    // eslint-disable-next-line no-restricted-syntax -- Both tokens belong to this request
    const session = this.session ?? (admitted?.token === token ? admitted?.session : undefined);
    return session === undefined || session.subject === "" ? undefined : token;
  }

  /** Throws a 503 refusal unless the authority's verdict on the token is known, as a change needs. */
  expectChecked(): void {
    const { kind } = this.validation;
    if (kind === "unavailable" || kind === "stale") throw this.refuse();
  }

  /**
   * Throws if the handler is about to use a guest's data, although it believes that the request has
   * no session. It would overwrite that data, or cache it under the key of visitors without one.
   * A login inherits the guest's attributes, so `writtenKeys` are still checked after it.
   */
  expectGuestSeen(writtenKeys?: readonly string[]): void {
    const guest = this.hasReadAnySession ? undefined : this.missedGuest;
    if (guest === undefined) return;
    const usesGuest = writtenKeys?.some((key) => guest.attributes.has(key));
    if (!(usesGuest ?? this.session?.subject === "")) return;
    throw new Error(
      "Cannot use the guest's session: this request has read coatcheck.session or coatcheck.validation, which hide guests. Read coatcheck.anySession instead in code that runs for guests, such as a cart, a cache key, a logger or a template's variables",
    );
  }

  /** Shows the handler a guest from now on, if the application's rule accepts guests. */
  showGuestIfAllowed({ allowAnonymous }: Rule): void {
    if (allowAnonymous !== true) return;
    this.expectGuestSeen();
    this.showsGuest = true;
  }

  /** Throws a 403 refusal if the request has a delegation token. */
  expectOwnToken(): void {
    if (!this.isDelegated) return;
    const cause = new Error(
      "A delegation token cannot change its session or be exchanged again. Pass it on with forwardingHeaders",
    );
    throw this.refusal("wrong-client", { cause });
  }

  get reach(): CookieReach {
    const reach = cookieReach(this.request, this.context.options);
    return reach === "both" && this.request.hasOtherCookie === true ? "elsewhere" : reach;
  }

  /** Call this if an old session stays unmoved. It warns if only the protocol is in the way. */
  warnIfPlainHttp(): void {
    const { options, reporter } = this.context;
    if (this.reach !== "neither" || reachBySite(this.request, options) === "neither") return;
    reporter.warnOnce(
      "ignored an old session cookie, because its request seems to have used plain HTTP",
      "if every client uses HTTPS, set alwaysHttps: true (express_session.always_https at the edge). Otherwise make your proxy report the client's protocol in X-Forwarded-Proto",
    );
  }

  /** The session id in the old store's cookie, if the request has that cookie and no token. */
  get importedId(): string | undefined {
    return this.token === undefined ? this.readOldCookie() : undefined;
  }

  /** Returns the session id in the old store's cookie, if the request has that cookie. */
  readOldCookie(): string | undefined {
    const { imported } = this.context.options;
    if (imported === undefined) return undefined;
    const value = readCookie(this.request.header("cookie"), imported.name);
    return value === undefined ? undefined : imported.idOf(value);
  }

  /**
   * The session, if validating it again would reveal nothing new: the process has handled no I/O
   * since `validate`, so neither a revocation nor a delayed request body can have arrived. The
   * result must also still be within its lease, because synchronous code can take any time.
   */
  get justValidated(): Session | undefined {
    const { validation, arrival } = this;
    if (this.#reusable !== validation || validation.kind !== "valid") return undefined;
    // The request arrived before the call, so the call needs no reading of the clocks.
    const elapsedMs = (arrival && this.context.arrivals?.ageOf(arrival)) ?? Infinity;
    return elapsedMs < validation.holdsForMs ? validation.session : undefined;
  }

  /** Validates the token with the request's binding. This is activity, unless the request is passive. */
  validate(): Awaitable<void> {
    const { token = "", binding } = this;
    const versionHint =
      this.cookies === undefined
        ? this.#forwardedVersion
        : this.context.cookies.readVersion(this.#cookieHeader, token);
    // Each route's rule decides whether a guest may pass.
    const active =
      versionHint === undefined
        ? { binding, allowAnonymous: true }
        : { binding, allowAnonymous: true, versionHint };
    const options: OwnOptions = this.isPassive ? { touch: false, ...active } : active;
    if (this.signedSession !== undefined) options.signedSession = this.signedSession;
    return andThen(this.#validate(options, this.staleMaxMs), (validation) => {
      this.validation = validation;
      if (validation.kind === "valid") this.admitted = { token, session: validation.session };
      this.#reusable = validation;
      atEndOfTurn(() => (this.#reusable = undefined));
    });
  }

  /** Validates the token again. This is not activity, and leaves `validation` as it is. */
  revalidate(requirements: Requirements, allowsStale: boolean): Awaitable<Validation> {
    const options = { binding: this.binding, requirements, allowAnonymous: true, touch: false };
    return this.#validate(options, allowsStale ? this.staleMaxMs : 0);
  }

  /** Adds to `options`, because copying it is a noticeable part of a cache hit. */
  #validate(options: OwnOptions, staleMaxMs: number): Awaitable<Validation> {
    const { sessions, token = "", context } = this;
    options.acceptDelegation = this.isDelegated;
    if (staleMaxMs === 0) return this.#callValidate(options);
    options[OUTAGE_MAX_MS] = staleMaxMs;
    const staleMs = this.#staleAt ? ageMs(this.#staleAt, instantOf(context.clock)) : Infinity;
    // The cache still knows of revocations and expiry, without another wait for the deadline.
    const cached = staleMs < STALE_REUSE_MS ? sessions.peek(token, options) : undefined;
    if (cached !== undefined) return cached;
    return andThen(this.#callValidate(options), (result) => {
      if (result.kind === "stale") this.#staleAt = instantOf(context.clock);
      return result;
    });
  }

  #callValidate(options: AdapterValidateOptions): Awaitable<Validation> {
    const { sessions, token = "", context } = this;
    const body = VALIDATE_BODIES.get(sessions.validate);
    if (body === undefined) return Promise.resolve(sessions.validate(token, options));
    // Only the result of the `binding` callback can be invalid.
    return body(sessions, token, options, context.options.binding === undefined);
  }

  /** Takes a new marker for this request's login. */
  beginLogin(terms?: Pick<RequestLogin, "isExplicit">): Promise<string> {
    const marker = this.sessions.beginLogin().catch((thrown: unknown) => {
      const cause = toSessionAuthorityError(thrown);
      throw new SessionRefusal("unavailable", { retryAfterMs: cause.retryAfterMs, cause });
    });
    this.login = { marker, ...terms };
    return marker;
  }

  /**
   * Makes a newly issued token the request's token. If its session is `shared`, the browser's other
   * requests have that session too, and can end the token before this response is sent.
   */
  adopt(issued: Issued, session?: "shared"): void {
    this.token = issued.token.reveal();
    this.#reusable = undefined;
    this.cookies?.recordIssued(issued, session === "shared" ? followToken(this) : undefined);
  }

  /** Leaves the request without a session, and the cookies as they are. */
  detach(): void {
    this.token = undefined;
    this.validation = NO_TOKEN;
  }

  /** Leaves the request without a session, and clears the cookies. */
  forget(): void {
    this.detach();
    this.cookies?.recordLogout();
  }

  /** Creates a refusal whose challenge says whether a bearer token was rejected. */
  refusal(code: RefusalCode, details?: RefusalDetails): SessionRefusal {
    // A bearer token of another format counts as rejected only if no cookie was used instead.
    const isForeign =
      code === "no-token" && /^bearer +\S/i.test(this.request.header("authorization") ?? "");
    return new SessionRefusal(code, {
      ...details,
      isBearer: this.cookies === undefined || isForeign,
    });
  }

  /** Creates the refusal for a result that is not valid. */
  refusalFor(result: Validation): SessionRefusal {
    if (result.kind === "unavailable") {
      return new SessionRefusal("unavailable", { ...result, cause: result.reason });
    }
    if (result.kind !== "invalid") return new SessionRefusal("unavailable");
    return this.refusal(result.outcome, result);
  }

  /** Like `refusalFor`, but a result that needs a new login also ends the request's session. */
  refuse(result: Validation = this.validation): SessionRefusal {
    const refusal = this.refusalFor(result);
    if (refusal.status !== 401) return refusal;
    this.validation = result;
    if (this.cookies !== undefined && this.token !== undefined) this.cookies.wasRefused = true;
    return refusal;
  }
}

function bindingOf(request: GateRequest<unknown>, own?: PresentedBinding): PresentedBinding {
  const binding = {
    ipAddress: untrustedString(request.ipAddress, "ipAddress"),
    userAgent: untrustedString(request.header("user-agent"), "userAgent"),
  };
  return own === undefined ? binding : Object.assign(binding, own);
}

const RESOLVED = Promise.resolve();

/** Runs `listener` after the pending promise callbacks, and before any timer or I/O callback. */
function atEndOfTurn(listener: () => void): void {
  // Outside a promise callback, `nextTick` would run before them.
  // oxlint-disable-next-line typescript/no-floating-promises -- It cannot reject
  RESOLVED.then(() => {
    process.nextTick(listener);
  });
}

/** Returns the request's delegation token, if it has one and the adapter accepts it. */
function readDelegation<Native>(
  { options, reporter }: GateContext<Native>,
  request: GateRequest<Native>,
): string | undefined {
  const token = readBearer(request.header("authorization"), DELEGATION_PREFIX);
  if (token === undefined) return undefined;
  const { acceptDelegation: accept } = options;
  if (accept === undefined) warnOfDelegation(reporter);
  return (typeof accept === "function" ? accept(request.native) : accept) === true
    ? token
    : undefined;
}

/** Returns the session cookie's value, unless the old store's cookie has that name and set it. */
function readToken<Native>(context: GateContext<Native>, header?: string): string | undefined {
  const value = context.cookies.read(header);
  const isShared = context.options.imported?.name === context.cookies.nameOf();
  return isShared && sessionIdOf(value ?? "") === undefined ? undefined : value;
}

/** Awaits a call, and converts a temporary failure to a 503 refusal and a refused login to a 401. */
export async function orUnavailable<Result>(call: Promise<Result>): Promise<Result> {
  try {
    return await call;
  } catch (cause) {
    if (!(cause instanceof SessionAuthorityError)) throw cause;
    const marker = cause.reason === "session-not-live" && cause.metadata.get("login_marker");
    if (typeof marker === "string")
      throw new SessionRefusal(marker === "expired" ? "expired-absolute" : "revoked", { cause });
    if (!TRANSIENT_REASONS.has(cause.reason)) throw cause;
    throw new SessionRefusal("unavailable", { retryAfterMs: cause.retryAfterMs, cause });
  }
}
