import type { Session } from "../base/session.ts";
import type { Follow } from "../follow/followers.ts";
import type { TenantSessions } from "../session-client.ts";
import { RECHECK } from "../validation/validate-options.ts";
import type { Validation } from "../validation/validation.ts";
import { type CookieInputs, decideCookie } from "./cookie-decision.ts";
import type { GateContext, GateRequest } from "./gate-context.ts";
import { clearImported } from "./imported-cookie.ts";
import type { Issued } from "./request-session.ts";
import { readCookie } from "./session-cookies.ts";

/** The request's token and its validation when the response is sent. */
interface TokenState {
  readonly sessions: TenantSessions;
  readonly token: string | undefined;
  readonly session: Session | undefined;
  readonly validation: Validation;
}

/** Records what a request does to its session, and builds the response's cookies from that. */
export class ResponseCookies<Native> {
  /** Set if the request has the old cookie of a session, and the browser may have a newer cookie. */
  hasHiddenSession = false;
  /** Set if the request was refused because of its cookie. */
  wasRefused = false;
  /** Further `Set-Cookie` values, which follow those of the session. */
  readonly others: string[] = [];
  readonly #context: GateContext<Native>;
  readonly #request: GateRequest<Native>;
  #intent: CookieInputs["intent"] = "none";
  #presented: { readonly validation: Validation; readonly atMs: number } | undefined;
  #issued: Issued | undefined;
  /** Reports the end of an issued token that other requests can end. */
  #follow: Follow | undefined;
  /** The result of `check`, in case the cache has none. */
  #checked: Validation | undefined;
  #updated: Session | undefined;
  #wasExchanged = false;

  constructor(context: GateContext<Native>, request: GateRequest<Native>) {
    this.#context = context;
    this.#request = request;
  }

  /** True once the request has issued a token or logged out. */
  get isChanging(): boolean {
    return this.#intent === "issue" || this.#intent === "logout";
  }

  /** True if the response sets the version cookie. */
  get hasVersion(): boolean {
    return this.#updated !== undefined;
  }

  /** Records that the request's cookie is not valid. */
  recordInvalid(validation: Validation): void {
    this.#presented = { validation, atMs: this.#context.clock.monotonicMs() };
  }

  /** Records a new token. `follow` watches it until the response is sent. */
  recordIssued(issued: Issued, follow?: Follow): void {
    this.#begin("issue");
    this.#issued = issued;
    this.#follow = follow;
  }

  /** Records that the old store's cookie was exchanged for the issued token. */
  recordExchanged(): void {
    this.#wasExchanged = true;
  }

  /** Asks to set the request's token again, unless the request has replaced or ended it. */
  recordRenewal(): void {
    if (this.#intent === "none") this.#intent = "renew";
  }

  /**
   * Validates a token that is about to be set, if another request can have replaced it and the cache
   * cannot tell. An adapter that can delay its response should wait for the returned promise.
   */
  check({ sessions, token }: TokenState, isRenewing: boolean): Promise<void> | undefined {
    const isShared = this.#follow !== undefined || (isRenewing && !this.isChanging);
    if (!isShared) return undefined;
    this.#checked = sessions.peek(token, RECHECK);
    if (this.#checked !== undefined) return undefined;
    return sessions.validate(token, RECHECK).then((checked) => {
      this.#checked = checked;
    });
  }

  /** Records an update, so that the next request sees it at any instance of the application. */
  recordUpdate(session: Session): void {
    this.#updated = session;
  }

  /** Omits the version cookie if only this request has the token, which no other process has cached. */
  omitVersionOfNewToken(): void {
    if (this.#issued !== undefined && this.#follow === undefined) this.#updated = undefined;
  }

  recordLogout(): void {
    this.#begin("logout");
  }

  /** Leaves the cookies as they are, instead of clearing them. */
  cancelLogout(): void {
    if (this.#intent === "logout") this.#intent = "none";
  }

  /** Returns the `Set-Cookie` values. Call it when the response headers are about to be sent. */
  take(current: TokenState): string[] {
    const own = this.#takeOwn(current);
    return this.others.length === 0 ? own : [...own, ...this.others];
  }

  #takeOwn(current: TokenState): string[] {
    const { token, session } = current;
    const intent = this.#intent;
    const { validation, atMs } = this.#presented ?? {};
    const decision = decideCookie({
      intent,
      latest: intent === "issue" || intent === "renew" ? this.latest(current) : undefined,
      isAnonymous: session?.subject === "",
      hasHiddenSession: this.hasHiddenSession,
      presented: validation,
      wasRefused: this.wasRefused,
      elapsedMs: atMs === undefined ? 0 : this.#context.clock.monotonicMs() - atMs,
    });
    this.#follow?.close();
    if (decision === "clear") return this.#clear();
    if (this.#issued !== undefined) return decision === "set" ? this.#issue(this.#issued) : [];
    if (token === undefined || session === undefined) return [];
    if (current.validation.kind === "stale") return this.#version();
    const renewed = decision === "set" ? [this.#context.cookies.set(token, session)] : [];
    return [...renewed, ...this.#csrf(session), ...this.#version()];
  }

  #begin(intent: CookieInputs["intent"]): void {
    this.#follow?.close();
    this.#intent = intent;
    this.#issued = this.#follow = this.#checked = this.#updated = undefined;
  }

  /** Returns the latest result for the request's token. */
  latest({ sessions, token, validation }: TokenState): Validation | undefined {
    if (validation.kind === "invalid" && validation.outcome !== "binding-mismatch")
      return validation;
    const ended = this.#follow?.signal.reason as Validation | undefined;
    if (ended?.kind === "invalid") return ended;
    return sessions.peek(token, RECHECK) ?? this.#checked;
  }

  #issue({ token, recoveryToken, session }: Issued): string[] {
    const { cookies, options } = this.#context;
    const recovery =
      recoveryToken === undefined || options.cookie?.recoveryPath === undefined
        ? this.#clearRecovery()
        : [cookies.set(recoveryToken, session, "recovery")];
    const imported = options.imported?.keep === true ? [] : this.#clearImported();
    const sessionCookies = [cookies.set(token, session), ...this.#csrf(session), ...recovery];
    return [...sessionCookies, ...imported, ...this.#version()];
  }

  /** Returns the CSRF cookie, unless the browser has one for this session. */
  #csrf(session: Session): string[] {
    const { cookies, csrfTokens } = this.#context;
    if (csrfTokens === undefined) return [];
    const csrfCookie = cookies.read(this.#request.header("cookie"), "csrf");
    if (csrfTokens.verify(session.sessionId, csrfCookie)) return [];
    return [cookies.set(csrfTokens.issue(session.sessionId), session, "csrf")];
  }

  #version(): string[] {
    return this.#updated === undefined ? [] : [this.#context.cookies.setVersion(this.#updated)];
  }

  /** Only a logout clears the recovery cookie, because an expired session may be recovered. */
  #clear(): string[] {
    const { cookies, csrfTokens } = this.#context;
    // If only the old store's cookie was rejected, the browser may have logged in since.
    const hadCookie = cookies.read(this.#request.header("cookie")) !== undefined;
    if (this.#intent === "none" && !hadCookie) return this.#clearImported();
    return [
      cookies.clear(),
      ...(csrfTokens === undefined ? [] : [cookies.clear("csrf")]),
      ...this.#clearImported(),
      ...(this.#intent === "logout" ? this.#clearRecovery() : []),
    ];
  }

  #clearRecovery(): string[] {
    const { cookies, options } = this.#context;
    return options.cookie?.recoveryPath === undefined ? [] : [cookies.clear("recovery")];
  }

  /**
   * An exchanged cookie is cleared for the host's parent domains too. If it survived, a sibling host
   * would exchange it again, and the authority would revoke the session as stolen.
   */
  #clearImported(): string[] {
    const { cookies, options } = this.#context;
    const { imported, cookie } = options;
    const header = this.#request.header("cookie") ?? "";
    if (imported === undefined || imported.name === cookies.nameOf()) return [];
    if (readCookie(header, imported.name) === undefined) return [];
    // A second cookie of this name may belong to another application.
    const pairs = header.split(";").filter((pair) => pair.trim().startsWith(`${imported.name}=`));
    const clearsParents = this.#wasExchanged && imported.keep !== true && pairs.length === 1;
    return clearImported(
      imported,
      cookie,
      clearsParents ? this.#request.header("host") : undefined,
    );
  }
}
