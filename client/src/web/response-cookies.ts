import type { Session } from "../base/session.js";
import type { Follow } from "../following/followers.js";
import type { Validation } from "../validating/validation.js";
import type { GateParts } from "./gate-parts.js";
import { clearImported } from "./imported-cookie.js";
import type { Issued } from "./request-session.js";
import { type CookieKind, readCookie } from "./session-cookies.js";

/**
 * The cookies that one response will set. A later cookie replaces an earlier one of the same kind.
 */
export class ResponseCookies<Native> {
  readonly #parts: GateParts<Native>;
  readonly #requestCookies: string | undefined;
  readonly #pending = new Map<CookieKind | "imported", string | string[]>();
  #condition: Follow | undefined;

  constructor(parts: GateParts<Native>, requestCookies: string | undefined) {
    this.#parts = parts;
    this.#requestCookies = requestCookies;
  }

  /** Sets the cookies for a newly issued token. */
  set({ token, recoveryToken, session }: Issued): void {
    const { cookies, options } = this.#parts;
    this.onlyWhile(undefined);
    // No cache holds a new token yet.
    this.#pending.delete("version");
    this.#pending.set("session", cookies.set(token, session));
    this.renewCsrfToken(session);
    if (recoveryToken === undefined) this.clearRecoveryToken();
    else if (options.cookie?.recoveryPath !== undefined) {
      this.#pending.set("recovery", cookies.set(recoveryToken, session, "recovery"));
    }
    if (options.imported?.keep !== true) this.#clearImported();
  }

  /** Sets the session cookie again with the same token. */
  renew(token: string, session: Session): void {
    this.#pending.set("session", this.#parts.cookies.set(token, session));
  }

  /**
   * Withholds the cookies if their token ends before the response is sent. Otherwise a slow
   * response could overwrite the cookie that a login in another tab has set in the meantime.
   */
  onlyWhile(valid: Follow | undefined): void {
    this.#condition?.close();
    this.#condition = valid;
  }

  /** Records an update, so that the next request sees it at any instance of the application. */
  setVersion(session: Session): void {
    this.#pending.set("version", this.#parts.cookies.setVersion(session));
  }

  /** Sets the CSRF cookie, unless the browser has one for this session. */
  renewCsrfToken(session: Session): void {
    const { cookies, csrfTokens } = this.#parts;
    if (csrfTokens === undefined) return;
    if (csrfTokens.verify(session.sessionId, cookies.read(this.#requestCookies, "csrf"))) return;
    this.#pending.set("csrf", cookies.set(csrfTokens.issue(session.sessionId), session, "csrf"));
  }

  /** Clears the cookies of an ended session, except for the recovery cookie. */
  clear(): void {
    const { cookies, csrfTokens } = this.#parts;
    this.onlyWhile(undefined);
    this.#pending.delete("version");
    this.#pending.set("session", cookies.clear());
    if (csrfTokens !== undefined) this.#pending.set("csrf", cookies.clear("csrf"));
    this.#clearImported();
  }

  /**
   * Clears an exchanged cookie for the host's parent domains too. If it survived, a sibling host
   * would exchange it again, and the authority would revoke the session as stolen.
   */
  clearExchanged(host: string | undefined): void {
    const { imported } = this.#parts.options;
    if (imported === undefined || imported.keep === true) return;
    // A second cookie of this name may belong to another application.
    const pairs = this.#requestCookies?.split(";") ?? [];
    if (pairs.filter((pair) => pair.trim().startsWith(`${imported.name}=`)).length === 1)
      this.#clearImported(host);
  }

  clearRecoveryToken(): void {
    const { cookies, options } = this.#parts;
    if (options.cookie?.recoveryPath === undefined) return;
    this.#pending.set("recovery", cookies.clear("recovery"));
  }

  /** Returns the `Set-Cookie` values. Call it when the response headers are about to be sent. */
  take(): string[] {
    const ended = this.#condition?.signal.reason as Validation | undefined;
    this.onlyWhile(undefined);
    return ended?.kind === "invalid" ? [] : [...this.#pending.values()].flat();
  }

  #clearImported(host?: string): void {
    const { imported, cookie } = this.#parts.options;
    if (imported === undefined || readCookie(this.#requestCookies, imported.name) === undefined)
      return;
    this.#pending.set("imported", clearImported(imported, cookie, host));
  }
}
