import type { Request } from "express";

import type { Reporter } from "../base/reporter.ts";
import type { Session } from "../base/session.ts";
import type { Predecessor } from "../mutations/mutation-options.ts";
import type { UpdatedSession } from "../mutations/mutation-results.ts";
import { type Changes, difference, withChanges } from "../web/attribute-changes.ts";
import { Baseline, type BaselineSource } from "../web/baseline.ts";
import { markerOf } from "../web/login-check.ts";
import { SessionRefusal } from "../web/refusal.ts";
import type { SessionActions } from "../web/session-actions.ts";
import { orUnavailable, type VisitState } from "../web/visit-state.ts";
import { sessionDataSource } from "./baseline-source.ts";
import { deadlineOf, idleMsOf, limitsOf, maxIdleMsOf } from "./login-limits.ts";
import {
  authenticationOf,
  loginTerms,
  type LoginTerms,
  warnOfKeptTime,
  wasReported,
} from "./login-terms.ts";
import type { OldSessions } from "./old-store.ts";
import type { LoginDetails, SessionOptions } from "./options.ts";
import {
  decodeSettings,
  type Draft,
  type IdleOptions,
  idleTimeoutOf,
  isSameDraft,
  lifetimeOf,
  POLICY,
  subjectIfKnown,
  subjectOf,
  textsOf,
  toAttributes,
} from "./session-data.ts";
import { type EndReason, SessionEnding } from "./session-ending.ts";
import type { LoadedRequest } from "./session-loader.ts";
import { lineageOf } from "./successor.ts";

/**
 * The session at the authority, for one request. It turns a draft of `req.session` into an update,
 * a login or a logout. Its asynchronous methods must not overlap.
 */
export class StoredSession {
  /** True once this request has written to the session. */
  hasChanged = false;
  /** The origin of the data in `req.session`. */
  baseline = new Baseline();
  readonly #state: VisitState<Request>;
  readonly #actions: SessionActions<Request>;
  readonly #options: SessionOptions;
  readonly #reporter: Reporter;
  readonly #oldSessions: OldSessions;
  readonly #idleOptions: IdleOptions;
  readonly #ending: SessionEnding;
  /** The draft that the authority has, as far as this request knows. */
  #saved: Draft | undefined;
  /** The subject and data of the user's session that this request has read. */
  #loaded: { readonly subject: string; readonly values: Draft["values"] } | undefined;
  /** The data that this request knew of the session that it has ended. */
  #endedValues: Draft["values"] | undefined;
  /** True if a concurrent request has made this request's change, and delivers the cookie. */
  #isRedundant = false;
  /** The details of the login that this request made, if it made one. */
  #login: LoginDetails | undefined;

  constructor({ state, actions, options, old, directory }: LoadedRequest) {
    this.#reporter = directory.reporter;
    this.#oldSessions = old;
    const { defaultIdleTimeoutMs } = options;
    this.#idleOptions = { defaultIdleTimeoutMs, oldStore: directory.storeOptions.oldStore };
    this.#state = state;
    this.#actions = actions;
    this.#options = options;
    this.#ending = new SessionEnding(state, old);
    state.onAuthenticationTooOld = warnOfKeptTime;
  }

  get exists(): boolean {
    return this.#saved !== undefined;
  }

  /** True if this request has ended a user's session. */
  get hasEndedLogin(): boolean {
    return this.#ending.previous !== undefined;
  }

  /** Records what was read from the authority, so that only changes are written. */
  markSaved(draft: Draft, session: Session): void {
    this.#saved = draft;
    this.baseline.start(session, draft.values);
    if (session.subject !== "") this.#loaded = { subject: session.subject, values: draft.values };
  }

  /** True if the authority already has this draft. */
  has(draft: Draft): boolean {
    return isSameDraft(draft, this.#saved);
  }

  /** Reads the session again, bypassing the cache. */
  async read(): Promise<Session> {
    const { sessionId } = await this.#actions.require({ allowAnonymous: true, allowStale: false });
    const session = await orUnavailable(this.#state.sessions.get(sessionId));
    if (session.state !== "active") throw new SessionRefusal("not-found");
    return session;
  }

  /**
   * Writes a draft. If that logs the user out, it only ends the session, because Passport goes on
   * to discard the remaining data. Saving again creates an anonymous session.
   */
  async save(draft: Draft, baseline = this.baseline): Promise<void> {
    if (this.has(draft)) return;
    const { session } = this.#state;
    // A handler may have started the session itself, through `req.coatcheck`.
    const saved = this.#saved ?? (session && { ...draft, values: new Map<string, string>() });
    const previousSubject = saved === undefined ? "" : subjectIfKnown(saved.values, this.#options);
    // A login that 0.5.0 has moved may have a user without an id. A new login must not.
    const read = previousSubject === undefined ? subjectIfKnown : subjectOf;
    const subject = read(draft.values, this.#options);
    if (subject === "" && previousSubject !== "") {
      await this.end("user-logout");
      return;
    }
    if (saved?.id !== draft.id || subject !== previousSubject)
      await this.#start(draft, this.#subjectFor(subject ?? ""));
    else if (!this.#isRedundant) await this.#update(draft, saved, baseline);
    this.#saved = draft;
    this.hasChanged = true;
  }

  /** Ends the browser's session, even if this request could not use it, and clears the cookie. */
  async end(reason: EndReason): Promise<void> {
    const saved = this.#saved;
    await this.#ending.end(reason, saved && subjectIfKnown(saved.values, this.#options) !== "");
    this.#endedValues = saved?.values ?? this.#endedValues;
    this.#saved = undefined;
    this.#isRedundant = false;
  }

  /** Returns the subject of a new session for `user`. The same user keeps the stored subject. */
  #subjectFor(user: string): string {
    const loaded = this.#loaded;
    if (this.#options.keepStoredSubject !== true || loaded === undefined || user === "")
      return user;
    return subjectIfKnown(loaded.values, this.#options) === user ? loaded.subject : user;
  }

  async #update(draft: Draft, saved: Draft, baseline: Baseline): Promise<void> {
    const { session } = this.#state;
    const changes = difference(saved.values, draft.values);
    // The adapter's own attributes are no part of the baseline.
    const reserved = new Map<string, string>();
    const write = (more?: { readonly idleTimeoutMs: number }): Promise<UpdatedSession> => {
      const send = ({ set, ...rest }: Changes): Promise<UpdatedSession> =>
        this.#actions.updateWithResult({ set: new Map([...set, ...reserved]), ...rest, ...more });
      if (session === undefined || session.subject === "") return send(changes);
      return baseline.update(changes, this.#sourceOf(session), send);
    };
    const isOnlyLifetime = changes.set.size + changes.remove.length === 0;
    if (this.#saved === undefined) reserved.set("id", draft.id);
    const settings = decodeSettings(session?.attributes);
    if (session === undefined || settings === undefined || draft.maxAge === saved.maxAge) {
      await write();
      return;
    }
    const maxIdleMs = maxIdleMsOf(session);
    const idleTimeoutMs = Math.min(idleTimeoutOf(draft.maxAge, this.#idleOptions), maxIdleMs);
    reserved.set("cookie", JSON.stringify({ ...settings, maxAge: draft.maxAge, maxIdleMs }));
    try {
      const updated = await write({ idleTimeoutMs });
      // An older SDK gives a session its first timeout as the ceiling, and records no login limits.
      const isFixed =
        updated.idleTimeoutMs === undefined ||
        (settings.hasOwnPolicy === undefined && session.maxIdleTimeoutMs === settings.idleMs);
      if (isFixed && this.#needsNewSession(updated.session, idleTimeoutMs))
        await this.#continue(draft, updated.session);
      else await this.#oldSessions.follow(this.#state);
    } catch (error) {
      const isRefused = error instanceof SessionRefusal && error.status === 401;
      this.#isRedundant =
        isRefused &&
        isOnlyLifetime &&
        (await this.#ending.lossOf(this.#state.token)) === "replaced";
      if (!this.#isRedundant) throw error;
    }
  }

  #sourceOf(session: Session): BaselineSource {
    const { sessions } = this.#state;
    return { session, sessions, ...sessionDataSource(this.#options, this.#reporter) };
  }

  /**
   * Whether a timeout that cannot change needs a new session. That disturbs concurrent requests, so
   * it shortens a timeout only before the token has been sent.
   */
  #needsNewSession(session: Session, requestedMs: number): boolean {
    const { hasResponded, cookies } = this.#state;
    if (hasResponded || cookies === undefined) return false;
    const idleMs = idleMsOf(session);
    return this.#login === undefined ? requestedMs > idleMs : requestedMs !== idleMs;
  }

  /** Replaces the session with one for the same login. */
  async #continue(draft: Draft, session: Session): Promise<void> {
    const values = textsOf(session, this.#options);
    await this.end("replaced");
    const { subject, provider } = session;
    const limits = limitsOf(session, this.#options);
    const details = {
      ...this.#login,
      policy: session.policy,
      ...lifetimeOf(draft, this.#idleOptions, maxIdleMsOf(session)),
      ...(provider && { provider }),
      notAfterMs: deadlineOf(session, limits),
    };
    await this.#create({ ...draft, values }, subject, {
      details,
      limits,
      authentication: authenticationOf(session),
      isReported: wasReported(session, this.#options),
    });
  }

  /** Starts a session for a new visitor, a new `req.sessionID` or another user. */
  async #start(input: Draft, subject: string): Promise<void> {
    const { session } = this.#state;
    const saved = this.#saved?.id === input.id ? this.#saved : undefined;
    // A login replaces an anonymous session atomically.
    const isBinding =
      subject !== "" &&
      session?.subject === "" &&
      saved !== undefined &&
      !this.#ending.predecessorOf(subject);
    const draft = saved === undefined || isBinding ? input : await this.#merge(input, saved);
    if (subject === "") {
      if (session !== undefined) await this.end("replaced");
      await this.#create(draft, subject, { details: {} });
    } else {
      // A login that must fail for lack of a marker should not end another user's session.
      if (subject !== session?.subject && session !== undefined)
        await markerOf(this.#state, subject);
      await this.#ending.endHidden();
      if (!isBinding) await this.end("replaced");
      const terms = await loginTerms(draft, subject, {
        state: this.#state,
        options: this.#options,
        ending: this.#ending,
      });
      this.#login = terms.details;
      await this.#create(draft, subject, terms);
    }
    if (isBinding) await this.#oldSessions.destroy(this.#oldSessions.idOf(session));
  }

  /** Applies a draft's changes to the latest data, which a concurrent request may have saved. */
  async #merge(draft: Draft, saved: Draft): Promise<Draft> {
    const { session, sessions } = this.#state;
    const latest = session && (await orUnavailable(sessions.get(session.sessionId)));
    if (latest?.state !== "active") return draft;
    const changes = difference(saved.values, draft.values);
    return { ...draft, values: withChanges(textsOf(latest, this.#options), changes) };
  }

  /**
   * Applies the changes that the replaced session of the same user received during this request,
   * whoever made them.
   */
  #withLateChanges(draft: Draft, subject: string): Draft {
    const { latest } = this.#ending;
    const known = this.#endedValues;
    if (!known || latest?.subject !== subject) return draft;
    const { set, remove } = difference(known, textsOf(latest, this.#options));
    const values = new Map(draft.values);
    for (const [key, text] of set) if (values.get(key) === known.get(key)) values.set(key, text);
    for (const key of remove) if (values.get(key) === known.get(key)) values.delete(key);
    return { ...draft, values };
  }

  async #create(draft: Draft, subject: string, login: LoginTerms): Promise<void> {
    const { details, limits, authentication } = login;
    const { policy = POLICY } = this.#options;
    const maxIdleMs = details.maxIdleTimeoutMs ?? details.idleTimeoutMs;
    const terms = { policy, ...lifetimeOf(draft, this.#idleOptions, maxIdleMs), ...details };
    const idle = { idleMs: idleTimeoutOf(draft.maxAge, this.#idleOptions), maxIdleMs };
    const { previous, anonymousLoss } = this.#ending;
    if (anonymousLoss === "revoked") throw new SessionRefusal("revoked");
    if (subject === "") {
      // A replaced session is no obstacle, because the second request of a double click must succeed.
      if (anonymousLoss === "other") throw new SessionRefusal("revoked");
      await this.#actions.ensureAnySession({ ...terms, attributes: toAttributes(draft, idle) });
      return;
    }
    const isForgiven =
      this.#ending.loss === "revoked" &&
      (this.#state.login?.isExplicit === true || (await this.#ending.hasEndedByOwnCall(subject)));
    if (this.#ending.loss !== undefined && !isForgiven) {
      // No session is created, so data that was copied from an ended session logs nobody in.
      this.#isRedundant = (await this.#ending.findSuccessor(subject)) !== undefined;
      if (this.#isRedundant) return;
      throw new SessionRefusal("revoked");
    }
    const isReported = this.#options.login && login.isReported;
    const settings = { ...idle, ...limits, isReported, lineage: previous && lineageOf(previous) };
    const create = async (values: Draft["values"], predecessor?: Predecessor): Promise<Session> => {
      const all = toAttributes({ ...draft, values }, settings);
      const { set: attributes, remove } = difference(this.#saved?.values ?? new Map(), all);
      const options = { ...terms, subject, attributes, removeAttributes: remove };
      const carried = { attributes: all, authentication, predecessor };
      return (await this.#actions.login(options, carried)).session;
    };
    const { values } = this.#withLateChanges(draft, subject);
    const replaced = this.#ending.predecessorOf(subject);
    const check = await this.#ending.revocationCheck(subject);
    if (replaced === undefined) {
      const { sessionId } = await create(values, check);
      this.baseline.start({ sessionId, version: 1 }, values);
      return;
    }
    const source = this.#sourceOf(replaced.session);
    // A marker may guard data that the handler read before this request's version.
    const continuesLogin = this.#state.login?.marker === undefined && authentication !== undefined;
    const checks = { ...check, continuesLogin, keepsDeadline: continuesLogin };
    try {
      await this.baseline.succeed(values, source, (merged, baseVersion) =>
        create(merged, { token: replaced.token, baseVersion, ...checks }),
      );
      this.#actions.keep(this.baseline.kept);
    } catch (error) {
      // The browser may have logged in again since the revocation.
      if (error instanceof SessionRefusal && error.status === 401)
        this.#state.cookies?.cancelLogout();
      throw error;
    }
  }
}
