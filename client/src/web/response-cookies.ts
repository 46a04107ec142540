import type { Session } from "../base/session.js";
import type { Follow } from "../following/followers.js";
import type { Validation } from "../validating/validation.js";
import type { GateParts } from "./gate-parts.js";
import { clearImported } from "./imported-cookie.js";
import type { Issued } from "./request-session.js";
import { type CookieKind, readCookie } from "./session-cookies.js";

/** The cookies that one response is going to set. Of each kind the last one counts. */
export class ResponseCookies<Native> {
  readonly #parts: GateParts<Native>;
  readonly #requestCookies: string | undefined;
  readonly #pending = new Map<CookieKind | "imported", string>();
  #condition: Follow | undefined;

  constructor(parts: GateParts<Native>, requestCookies: string | undefined) {
    this.#parts = parts;
    this.#requestCookies = requestCookies;
  }

  /** Hands out a new token, with the cookies that go with it. */
  set({ token, recoveryToken, session }: Issued): void {
    const { cookies, options } = this.#parts;
    this.onlyWhile(undefined);
    this.#pending.set("session", cookies.set(token, session));
    this.renewCsrfToken(session);
    if (recoveryToken === undefined) this.clearRecoveryToken();
    else if (options.cookie?.recoveryPath !== undefined) {
      this.#pending.set("recovery", cookies.set(recoveryToken, session, "recovery"));
    }
    if (options.imported?.keep !== true) this.#clearImported();
  }

  /**
   * Withholds the cookies if their token ends before the response begins. A slow response would
   * otherwise put it over the one that a login in another tab has set meanwhile.
   */
  onlyWhile(valid: Follow | undefined): void {
    this.#condition?.close();
    this.#condition = valid;
  }

  /** Sets the CSRF cookie, unless the browser has one for this session. */
  renewCsrfToken(session: Session): void {
    const { cookies, csrfTokens } = this.#parts;
    if (csrfTokens === undefined) return;
    if (csrfTokens.verify(session.sessionId, cookies.read(this.#requestCookies, "csrf"))) return;
    this.#pending.set("csrf", cookies.set(csrfTokens.issue(session.sessionId), session, "csrf"));
  }

  /** Clears the cookies of a session that has ended, but for its recovery token. */
  clear(): void {
    const { cookies, csrfTokens } = this.#parts;
    this.onlyWhile(undefined);
    this.#pending.set("session", cookies.clear());
    if (csrfTokens !== undefined) this.#pending.set("csrf", cookies.clear("csrf"));
    this.#clearImported();
  }

  clearRecoveryToken(): void {
    const { cookies, options } = this.#parts;
    if (options.cookie?.recoveryPath === undefined) return;
    this.#pending.set("recovery", cookies.clear("recovery"));
  }

  /** Returns the values of `Set-Cookie`, as the response begins. */
  take(): string[] {
    const ended = this.#condition?.signal.reason as Validation | undefined;
    this.onlyWhile(undefined);
    return ended?.kind === "invalid" ? [] : [...this.#pending.values()];
  }

  #clearImported(): void {
    const { imported } = this.#parts.options;
    if (imported === undefined || readCookie(this.#requestCookies, imported.name) === undefined)
      return;
    this.#pending.set("imported", clearImported(imported));
  }
}
