import { type FailureReason, SessionAuthorityError } from "../base/errors.js";
import type { Session } from "../base/session.js";
import type { Follow } from "../following/followers.js";
import type { TenantSessions } from "../session-client.js";
import type { PresentedBinding } from "../validating/validate-options.js";
import type { Validation } from "../validating/validation.js";
import type { GateParts, GateRequest } from "./gate-parts.js";
import { SessionRefusal } from "./refusal.js";
import type { Issued } from "./request-session.js";
import { ResponseCookies } from "./response-cookies.js";
import { readBearerToken, readCookie } from "./session-cookies.js";

/** The failures that pass by themselves, and are answered with 503. Others are the handler's. */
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

/** The answer for a request without a token. */
export const NO_TOKEN: Validation = { kind: "invalid", outcome: "no-token" };

/** The token of one request, the last answer about it, and the cookies that follow from both. */
export class VisitState<Native> {
  readonly parts: GateParts<Native>;
  readonly request: GateRequest<Native>;
  readonly sessions: TenantSessions;
  readonly binding: PresentedBinding;
  /** Undefined where the token came in `Authorization`: the cookies may be another session's. */
  readonly cookies: ResponseCookies<Native> | undefined;
  token: string | undefined;
  validation = NO_TOKEN;
  hasResponded = false;

  constructor(parts: GateParts<Native>, request: GateRequest<Native>, sessions: TenantSessions) {
    const bearer = readBearerToken(request.header("authorization"));
    const cookie = request.header("cookie");
    this.parts = parts;
    this.request = request;
    this.sessions = sessions;
    this.token = bearer ?? parts.cookies.read(cookie);
    this.cookies = bearer === undefined ? new ResponseCookies(parts, cookie) : undefined;
    this.binding = {
      ipAddress: request.ipAddress ?? null,
      userAgent: request.header("user-agent") ?? null,
      ...parts.options.binding?.(request.native),
    };
  }

  get session(): Session | undefined {
    return this.validation.kind === "valid" ? this.validation.session : undefined;
  }

  /** The id in the cookie of the old store, where the request has that and no token. */
  get importedId(): string | undefined {
    const { imported } = this.parts.options;
    if (imported === undefined || this.token !== undefined) return undefined;
    const value = readCookie(this.request.header("cookie"), imported.name);
    return value === undefined ? undefined : imported.idOf(value);
  }

  /** Validates the token with the request's binding, which counts as a use. */
  async validate(): Promise<void> {
    this.validation = await this.sessions.validate(this.token, { binding: this.binding });
  }

  /** Takes a new token as that of the request, and of its browser. */
  adopt(issued: Issued): void {
    this.token = issued.token.reveal();
    this.cookies?.set(issued);
  }

  /** Follows the token until the request ends. */
  follow(): Follow {
    const follow = this.sessions.follow(this.token);
    this.request.onEnd(() => {
      follow.close();
    });
    return follow;
  }

  /** Makes the refusal for an answer that is not valid, and clears a cookie that is of no more use. */
  refuse(answer: Validation = this.validation): SessionRefusal {
    if (answer.kind === "unavailable") {
      return new SessionRefusal("unavailable", { ...answer, cause: answer.reason });
    }
    if (answer.kind !== "invalid") return new SessionRefusal("unavailable");
    const refusal = new SessionRefusal(answer.outcome, answer);
    if (refusal.status !== 401) return refusal;
    this.validation = answer;
    // After a rotation the browser may hold the newer token already.
    if (this.token !== undefined && answer.outcome !== "rotated") this.cookies?.clear();
    return refusal;
  }
}

/** Awaits a call, and turns a failure that passes by itself into the refusal with 503. */
export async function orUnavailable<Result>(call: Promise<Result>): Promise<Result> {
  try {
    return await call;
  } catch (cause) {
    if (!(cause instanceof SessionAuthorityError) || !PASSING.has(cause.reason)) throw cause;
    throw new SessionRefusal("unavailable", { retryAfterMs: cause.retryAfterMs, cause });
  }
}
