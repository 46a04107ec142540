import { type FailureReason, SessionAuthorityError } from "../base/errors.js";
import { ageMs, type Instant, instantOf } from "../base/instant.js";
import type { Session } from "../base/session.js";
import type { Follow } from "../following/followers.js";
import type { TenantSessions } from "../session-client.js";
import type { PresentedBinding } from "../validating/validate-options.js";
import type { Validation } from "../validating/validation.js";
import { decodeForwarded, FORWARDED_HEADER } from "./forwarding.js";
import type { GateParts, GateRequest } from "./gate-parts.js";
import { type RefusalCode, type RefusalDetails, SessionRefusal } from "./refusal.js";
import type { Issued } from "./request-session.js";
import { ResponseCookies } from "./response-cookies.js";
import { readBearerToken, readCookie } from "./session-cookies.js";

/**
 * The temporary failures, which become a 503 refusal. Other errors are passed on to the handler.
 */
const PASSING: ReadonlySet<FailureReason> = new Set([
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

/** The validation result for a request without a token. */
export const NO_TOKEN: Validation = { kind: "invalid", outcome: "no-token" };

/** One request's token, its latest validation result, and the cookies to set in the response. */
export class VisitState<Native> {
  readonly parts: GateParts<Native>;
  readonly request: GateRequest<Native>;
  readonly sessions: TenantSessions;
  readonly binding: PresentedBinding;
  /**
   * Undefined if the token came in `Authorization`, because the cookies may belong to another
   * session.
   */
  readonly cookies: ResponseCookies<Native> | undefined;
  token: string | undefined;
  validation = NO_TOKEN;
  hasResponded = false;
  /** Whether a 401 clears the cookie. A slow response could then clear that of a newer login. */
  clearsRefused = true;
  /** The session version that the calling service saw. */
  readonly #forwardedVersion: number | undefined;
  /** The result of `validate` and the time of that call, for as long as a guard may reuse it. */
  #reusable: { readonly validation: Validation; readonly calledAt: Instant } | undefined;

  constructor(parts: GateParts<Native>, request: GateRequest<Native>, sessions: TenantSessions) {
    const bearer = readBearerToken(request.header("authorization"));
    const cookie = request.header("cookie");
    this.parts = parts;
    this.request = request;
    this.sessions = sessions;
    this.token = bearer ?? parts.cookies.read(cookie);
    this.cookies = bearer === undefined ? new ResponseCookies(parts, cookie) : undefined;
    const header = bearer === undefined ? undefined : request.header(FORWARDED_HEADER);
    const forwarded = header === undefined ? undefined : decodeForwarded(header);
    this.#forwardedVersion = forwarded?.version;
    this.binding =
      forwarded !== undefined && parts.options.trustForwardedBinding?.(request.native) === true
        ? forwarded.binding
        : {
            ipAddress: request.ipAddress ?? null,
            userAgent: request.header("user-agent") ?? null,
            ...parts.options.binding?.(request.native),
          };
  }

  get session(): Session | undefined {
    return this.validation.kind === "valid" ? this.validation.session : undefined;
  }

  /** The session id in the old store's cookie, if the request has that cookie and no token. */
  get importedId(): string | undefined {
    return this.token === undefined ? this.readOldCookie() : undefined;
  }

  /** Returns the session id in the old store's cookie, if the request has that cookie. */
  readOldCookie(): string | undefined {
    const { imported } = this.parts.options;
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
    const { validation } = this;
    if (this.#reusable?.validation !== validation || validation.kind !== "valid") return undefined;
    const elapsedMs = ageMs(this.#reusable.calledAt, instantOf(this.parts.clock));
    return elapsedMs < (validation.holdsForMs ?? 0) ? validation.session : undefined;
  }

  /** Validates the token with the request's binding. This counts as activity. */
  async validate(): Promise<void> {
    const calledAt = instantOf(this.parts.clock);
    const { token = "", binding } = this;
    const versionHint =
      this.cookies === undefined
        ? this.#forwardedVersion
        : this.parts.cookies.readVersion(this.request.header("cookie"), token);
    const options = versionHint === undefined ? { binding } : { binding, versionHint };
    this.validation = await this.sessions.validate(token, options);
    this.#reusable = { validation: this.validation, calledAt };
    // This runs after the pending promise callbacks, and before any timer or I/O callback.
    process.nextTick(() => (this.#reusable = undefined));
  }

  /** Makes a newly issued token the request's token, and sets its cookies. */
  adopt(issued: Issued): void {
    this.token = issued.token.reveal();
    this.#reusable = undefined;
    this.cookies?.set(issued);
  }

  /** Sets the cookie again, unless its token is known to have been replaced or revoked. */
  renewCookie(): void {
    const { token, validation, sessions } = this;
    if (token === undefined || validation.kind !== "valid" || validation.superseded) return;
    const latest = sessions.peek(token, { touch: false }) ?? validation;
    if (latest.kind === "valid" && !latest.superseded)
      this.cookies?.renew(token, validation.session);
  }

  /** Leaves the request without a session, and clears the cookies. */
  forget(): void {
    this.token = undefined;
    this.validation = NO_TOKEN;
    this.cookies?.clear();
    this.cookies?.clearRecoveryToken();
  }

  /** Follows the token until the request ends. If it has ended, the signal is already aborted. */
  follow(): Follow {
    const follow = this.sessions.follow(this.token);
    let result = follow;
    this.request.onEnd(() => {
      follow.close();
      // This affects the result only if the listener is called immediately.
      result = abortedFollow({ kind: "unavailable", reason: "cancelled" });
    });
    return result;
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

  /**
   * Creates the refusal for a result that is not valid, and clears the cookie if it is no longer
   * usable.
   */
  refuse(answer: Validation = this.validation): SessionRefusal {
    if (answer.kind === "unavailable") {
      return new SessionRefusal("unavailable", { ...answer, cause: answer.reason });
    }
    if (answer.kind !== "invalid") return new SessionRefusal("unavailable");
    const refusal = this.refusal(answer.outcome, answer);
    if (refusal.status !== 401) return refusal;
    this.validation = answer;
    // After a rotation the browser may hold the newer token already.
    const isUnusable = this.token !== undefined && answer.outcome !== "rotated";
    if (isUnusable && this.clearsRefused) this.cookies?.clear();
    return refusal;
  }
}

/** Returns a `Follow` whose signal has already aborted. */
export function abortedFollow(reason: Validation): Follow {
  return { signal: AbortSignal.abort(reason), close: () => undefined };
}

/** Awaits a call, and converts a temporary failure to a 503 refusal. */
export async function orUnavailable<Result>(call: Promise<Result>): Promise<Result> {
  try {
    return await call;
  } catch (cause) {
    if (!(cause instanceof SessionAuthorityError) || !PASSING.has(cause.reason)) throw cause;
    throw new SessionRefusal("unavailable", { retryAfterMs: cause.retryAfterMs, cause });
  }
}
