import type { Request } from "express";

import type { RevocationReason, Session } from "../base/session.js";
import { SessionRefusal } from "../web/refusal.js";
import type { RequestSession } from "../web/request-session.js";
import { NO_TOKEN, orUnavailable, type VisitState } from "../web/visit-state.js";
import type { OldSessions } from "./old-store.js";
import type { LoginDetails, SessionOptions } from "./options.js";
import {
  decodeSettings,
  decodeValues,
  difference,
  type Draft,
  idleTimeoutOf,
  isSameDraft,
  POLICY,
  subjectOf,
  toAttributes,
} from "./session-data.js";
import type { Loaded } from "./session-loader.js";

/**
 * The session at the authority, for one request. It turns a draft of `req.session` into an update,
 * a login or a logout. Its asynchronous methods must not overlap.
 */
export class StoredSession {
  /** True once this request has written to the session. */
  hasChanged = false;
  readonly #state: VisitState<Request>;
  readonly #actions: RequestSession;
  readonly #options: SessionOptions;
  readonly #old: OldSessions;
  /** The draft that the authority has, as far as this request knows. */
  #saved: Draft | undefined;
  /** The logged-in session that this request has ended. */
  #previous: Session | undefined;
  /** True if another party ended that session first. Its data must then not log anybody in. */
  #wasRevoked = false;
  /** The details of the login that this request made, if it made one. */
  #login: LoginDetails | undefined;

  constructor({ state, visit, options, old }: Loaded) {
    this.#old = old;
    this.#state = state;
    this.#actions = visit.coatcheck;
    this.#options = options;
  }

  get exists(): boolean {
    return this.#saved !== undefined;
  }

  /** Records what was read from the authority, so that only changes are written. */
  markSaved(draft: Draft): void {
    this.#saved = draft;
  }

  /** True if the authority already has this draft. */
  has(draft: Draft): boolean {
    return isSameDraft(draft, this.#saved);
  }

  /** Reads the session again, bypassing the cache. */
  async read(): Promise<Session> {
    const { sessionId } = await this.#actions.require({ allowAnonymous: true });
    const session = await orUnavailable(this.#state.sessions.get(sessionId));
    if (session.state !== "active") throw new SessionRefusal("not-found");
    return session;
  }

  /**
   * Writes a draft. If that logs the user out, it only ends the session, because Passport goes on
   * to discard the remaining data. Saving again creates an anonymous session.
   */
  async save(draft: Draft): Promise<void> {
    if (this.has(draft)) return;
    const { session } = this.#state;
    // A handler may have started the session itself, through `req.coatcheck`.
    const saved = this.#saved ?? (session && { ...draft, values: new Map<string, string>() });
    const subject = subjectOf(draft.values, this.#options);
    const hadSubject = saved === undefined ? "" : subjectOf(saved.values, this.#options);
    if (subject === "" && hadSubject !== "") {
      await this.end("user-logout");
      return;
    }
    if (saved?.id !== draft.id || subject !== hadSubject) await this.#start(draft, subject);
    else if (this.#needsOtherTimeout(draft, saved)) await this.#continue(draft);
    else await this.#update(draft, saved);
    this.#saved = draft;
    this.hasChanged = true;
  }

  /** Revokes the session, if there is one, and clears the cookie. */
  async end(reason: RevocationReason): Promise<void> {
    const state = this.#state;
    const { session, token = "" } = state;
    const saved = this.#saved;
    if (session !== undefined) {
      const wasLive = await this.#revoke(session, token, reason);
      // If a concurrent request has replaced the session, the browser may have its cookie already.
      if (wasLive || reason !== "replaced") state.forget();
      else Object.assign(state, { token: undefined, validation: NO_TOKEN });
    } else if (saved !== undefined && subjectOf(saved.values, this.#options) !== "") {
      this.#wasRevoked = true;
    }
    this.#saved = undefined;
    await this.#old.destroy(session);
  }

  /** Returns false if the session or its token had already ended. */
  async #revoke(session: Session, token: string, reason: RevocationReason): Promise<boolean> {
    const { sessions } = this.#state;
    // A token that a password change has replaced can still revoke its session, so check it first.
    const wasValid = (await sessions.validate(token, { touch: false })).kind !== "invalid";
    const why = { reason, initiatingEntity: "user" } as const;
    const { found, alreadyRevoked } = await orUnavailable(sessions.revoke({ token }, why));
    const wasLive = wasValid && found && !alreadyRevoked;
    if (session.subject !== "") {
      this.#previous = session;
      this.#wasRevoked ||= !wasLive;
    }
    return wasLive;
  }

  async #update(draft: Draft, saved: Draft): Promise<void> {
    const changes = difference(saved.values, draft.values);
    const settings = decodeSettings(this.#state.session?.attributes);
    if (settings !== undefined && draft.maxAge !== saved.maxAge) {
      changes.set.set("cookie", JSON.stringify({ ...settings, maxAge: draft.maxAge }));
    }
    if (this.#saved === undefined) changes.set.set("id", draft.id);
    await this.#actions.update(changes);
  }

  /** Starts a session for a new visitor, a new `req.sessionID` or another user. */
  async #start(draft: Draft, subject: string): Promise<void> {
    const { session, request } = this.#state;
    // A login replaces an anonymous session atomically.
    const isLogin = subject !== "" && session?.subject === "" && this.#saved?.id === draft.id;
    if (!isLogin) await this.end("replaced");
    if (subject !== "") {
      // A regenerated session must not escape a logout at the provider.
      const { provider } = this.#previous?.subject === subject ? this.#previous : {};
      const details = await this.#options.login?.(decodeValues(draft.values), request.native);
      this.#login = { ...(provider && { provider }), ...details };
    }
    await this.#create(draft, subject, this.#login);
    if (isLogin) await this.#old.destroy(session);
  }

  /**
   * True if a new `maxAge` needs a new session, because a session's idle timeout is fixed. That
   * disturbs concurrent requests, so a timeout is shortened only before the token has been sent.
   */
  #needsOtherTimeout(draft: Draft, saved: Draft): boolean {
    const { session, hasResponded, cookies } = this.#state;
    const idleMs = decodeSettings(session?.attributes)?.idleMs;
    if (draft.maxAge === saved.maxAge || idleMs === undefined) return false;
    if (hasResponded || cookies === undefined) return false;
    const wantedMs = idleTimeoutOf(draft.maxAge);
    return this.#login === undefined ? wantedMs > idleMs : wantedMs !== idleMs;
  }

  /** Replaces the session with one for the same login. */
  async #continue(draft: Draft): Promise<void> {
    const session = await this.#actions.require({ allowAnonymous: true });
    const { subject, aal, amr, authenticatedAtMs = session.createdAtMs, provider } = session;
    await this.end("replaced");
    const inherited = { aal, amr, authenticatedAtMs, ...(provider && { provider }) };
    await this.#create(draft, subject, { ...this.#login, ...inherited });
  }

  async #create(draft: Draft, subject: string, details: LoginDetails | undefined): Promise<void> {
    const { policy = POLICY } = this.#options;
    const attributes = toAttributes(draft);
    const common = { policy, idleTimeoutMs: idleTimeoutOf(draft.maxAge), attributes };
    if (subject === "") {
      await this.#actions.ensure(common);
      return;
    }
    if (this.#wasRevoked) throw new SessionRefusal("revoked");
    const removeAttributes = difference(this.#saved?.values ?? new Map(), attributes).remove;
    await this.#actions.login({ ...common, ...details, subject, removeAttributes });
  }
}
