import type { ServerResponse } from "node:http";

import type { Request } from "express";

import { errorClassOf, SessionAuthorityError } from "../base/errors.ts";
import { pooledRandomBytes } from "../base/random.ts";
import type { Session } from "../base/session.ts";
import { countOn } from "../validation/validation-counters.ts";
import { Baseline } from "../web/baseline.ts";
import { isBrowser, reachBySite } from "../web/cookie-reach.ts";
import { warnOfRevokedLogin } from "../web/login-check.ts";
import { SessionRefusal } from "../web/refusal.ts";
import { PERSISTENT_ATTRIBUTE } from "../web/session-cookies.ts";
import type { VisitState } from "../web/visit-state.ts";
import { clearsSessionCookie } from "./cookie-clearing.ts";
import { CookieLifetime, msUntil } from "./cookie-lifetime.ts";
import { causeOf, explainOutage, isPermanent, outageOf } from "./failures.ts";
import type { OldSessions } from "./old-store.ts";
import type { SessionOptions } from "./options.ts";
import type { SharedValues } from "./request-values.ts";
import {
  decodeSettings,
  type Draft,
  isSameDraft,
  subjectIfKnown,
  subjectOf,
  toDraft,
} from "./session-data.ts";
import { NO_SESSION, type SessionDirectory } from "./session-directory.ts";
import type { LoadedRequest } from "./session-loader.ts";
import { callBack, type Done, type Operations, SessionObject } from "./session-object.ts";
import { StoredSession } from "./stored-session.ts";
import { lineageOf } from "./successor.ts";
import { withoutEmpty } from "./value-codec.ts";

/** The properties that express-session adds to a request. */
interface SessionRequest {
  session?: SessionObject | null;
  sessionID?: string;
}

/** The routine failure of `reload` for a guest, which is not logged. */
class NothingToReload extends Error {}

/** Returns a new `req.sessionID`, in express-session's format. */
function randomId(): string {
  return pooledRandomBytes(24).toString("base64url");
}

/** Provides `req.session` for one request, and decides when to save it. */
export class SessionTracker implements Operations {
  readonly #state: VisitState<Request>;
  readonly #request: SessionRequest;
  readonly #response: ServerResponse;
  readonly #options: SessionOptions;
  readonly #oldSessions: OldSessions;
  readonly #recent: SessionDirectory["recent"];
  readonly #reporter: SessionDirectory["reporter"];
  readonly #stored: StoredSession;
  readonly #valuesOf: LoadedRequest["valuesOf"];
  /** The session with which the handler started, and its draft. */
  readonly #firstSessionId: string | undefined;
  readonly #firstDraft: Draft | undefined;
  /** True once the application has logged out by clearing the cookie. */
  #isCleared = false;
  /** The id of the session that may be saved. It is undefined after `destroy`. */
  #id: string | undefined;
  /** A draft that is saved only if it changes, such as a new session's first. */
  #uninitialized: Draft | undefined;
  /** The latest `req.session`, whose lifetime a new cookie has even if the handler unsets it. */
  #installed: SessionObject | undefined;
  /** The draft that this request last loaded or saved. */
  #lastDraft: Draft | undefined;
  #loadedMaxAge: number | null = null;
  #lastOperation: Promise<void> | undefined;
  /** Set once an operation has failed. The session is then no longer saved automatically. */
  #failure: { readonly error: unknown; isReported: boolean } | undefined;
  /** True if a change of a stale session was refused. Callbacks often ignore that error. */
  #mustFail = false;
  /** The report of activity in flight. There is only one, so that messages cannot flood the old store. */
  #report: Promise<void> | undefined;

  constructor(loaded: LoadedRequest, response: ServerResponse) {
    const { state, options } = loaded;
    this.#oldSessions = loaded.old;
    this.#recent = loaded.directory.recent;
    this.#reporter = loaded.directory.reporter;
    this.#valuesOf = loaded.valuesOf;
    this.#state = state;
    this.#request = state.request.native as SessionRequest;
    this.#response = response;
    this.#options = options;
    this.#stored = new StoredSession(loaded);
    state.sessionData = this;
    if (state.session !== undefined) {
      this.#load(state.session);
      state.ownCalls.lineage = lineageOf(state.session);
      this.#firstSessionId = state.session.sessionId;
      this.#firstDraft = this.#lastDraft;
      return;
    }
    const created = this.#generate();
    if (!this.#savesUninitialized()) this.#uninitialized = SessionObject.draftOf(created);
  }

  save(session: SessionObject, done?: Done): void {
    if (CookieLifetime.takeRestart(session.cookie)) {
      const end = (): undefined => (this.#report = undefined);
      this.#report ??= this.#reportActivity().then(end, end);
    }
    this.#run(done, async () => {
      if (this.#isCleared && session.id === this.#firstDraft?.id) return;
      if (session.id !== this.#id) {
        throw new Error("Cannot save a session that has been destroyed or regenerated");
      }
      this.#uninitialized = undefined;
      await this.#writeChange(this.#draftOf(session), CookieLifetime.baselineOf(session.cookie));
    });
  }

  reload(done?: Done): void {
    this.#run(done, async () => {
      if (!this.#stored.exists) throw new NothingToReload("failed to load session");
      const latest = await this.#stored.read();
      // The handler may still save the previous object, which keeps its baseline.
      this.#stored.baseline = new Baseline();
      this.#load(latest);
    });
  }

  regenerate(done?: Done): void {
    this.#run(done, async () => {
      await this.#end("replaced");
      this.#generate();
      this.#uninitialized = undefined;
    });
  }

  destroy(done?: Done): void {
    delete this.#request.session;
    this.#run(done, async () => {
      await this.#end("user-logout");
    });
  }

  /** Throws if a call with this session would act for the user whom an unsaved login replaces. */
  expectSameUser(): void {
    const subject = this.#state.session?.subject ?? "";
    const user = this.#currentUser();
    if (user === undefined || user === "" || user === subject) return;
    if (
      subject !== "" &&
      this.#lastDraft &&
      user === subjectIfKnown(this.#lastDraft.values, this.#options)
    )
      return;
    const advice = "call the service in the callback of req.session.save()";
    if (subject !== "")
      throw new Error(
        `Cannot act for the user: req.session names another user than the saved session. To act for the new user, ${advice}`,
      );
    this.#reporter.warnOnce(
      "an outgoing call has an anonymous session or none, because the login is not saved yet",
      `to act for the user, ${advice}`,
    );
  }

  /** Saves the session for the response. Returns undefined if there is nothing to wait for. */
  prepare(status: number): Promise<void> | undefined {
    try {
      if (this.#lastOperation !== undefined)
        return this.#lastOperation.then(() => this.prepare(status));
      if (this.#isCookieLogout()) return this.#logOutByCookie().then(() => this.prepare(status));
      return this.#saveIfNeeded(status)?.then(() => this.#checkToken()) ?? this.#checkToken();
    } catch (error) {
      // A value that JSON cannot encode must reach the error handler like any other failure.
      return Promise.reject(error instanceof Error ? error : new Error(String(error)));
    }
  }

  /** Renews the cookie if needed, and returns its expiry. Call it just before the headers are sent. */
  finishCookie(): Date | null {
    this.#state.cookies?.omitVersionOfNewToken();
    const { session } = this.#request;
    if (!(session instanceof SessionObject))
      return this.#installed ? this.#touchCookie(this.#installed).expires : null;
    const cookie = this.#touchCookie(session);
    if (!this.#wantsRenewal()) return cookie.expires;
    const { cookies } = this.#state;
    cookies?.recordRenewal();
    // A concurrent request may have changed the lifetime, which this one must not revert.
    const latest = cookies?.latest(this.#state);
    const settings =
      latest?.kind === "valid" ? decodeSettings(latest.session.attributes) : undefined;
    if (settings && cookie.originalMaxAge === this.#loadedMaxAge) cookie.maxAge = settings.maxAge;
    CookieLifetime.takeRestart(cookie);
    return cookie.expires;
  }

  /** Calls `touch`, which a handler may have replaced. Unlike a handler's call, this is no activity. */
  #touchCookie(session: SessionObject): CookieLifetime {
    if (Object.hasOwn(session, "touch") || Object.hasOwn(session, "resetMaxAge"))
      this.#warnOfActivity("replaces req.session.touch");
    if (typeof session.touch === "function") session.touch();
    CookieLifetime.takeRestart(session.cookie);
    return SessionObject.cookieOf(session);
  }

  #warnOfActivity(action: string): void {
    if (this.#state.isPassive) return;
    this.#reporter.warnOnce(
      `a request that ${action} still counts as activity`,
      "select polls with the `passive` option, so that the session can time out",
    );
  }

  /** Restarts the idle timeout, as a further request would. */
  async #reportActivity(): Promise<void> {
    const { sessions, session, token, binding, isPassive, hasResponded } = this.#state;
    if (session === undefined || isPassive) return;
    const result = await sessions.validate(token, { binding, allowAnonymous: true });
    // Before the response, a login could replace the token, also during the old store's call.
    if (!hasResponded) return;
    if (result.kind === "valid") await this.#oldSessions.follow(this.#state);
    else if (result.kind === "invalid" && result.outcome === "rotated")
      this.#reporter.warnOnce(
        "cannot report activity with a token that has been replaced",
        "reconnect a socket after its token's rotation",
      );
  }

  /** A new lifetime would restart the idle timeout, so a passive request keeps the stored one. */
  #draftOf(session: SessionObject): Draft {
    const [draft, last] = [SessionObject.draftOf(session), this.#lastDraft];
    if (!this.#state.isSelectedPassive || last?.id !== draft.id || draft.maxAge === 0) return draft;
    const [from, to] = [last, draft].map(({ values }) => subjectIfKnown(values, this.#options));
    return from === to ? { ...draft, maxAge: last.maxAge } : draft;
  }

  #wantsRenewal(): boolean {
    const { session } = this.#request;
    if (!(session instanceof SessionObject) || this.#state.session === undefined) return false;
    if (this.#state.validation.kind === "stale" || this.#state.isPassive) return false;
    const { originalMaxAge } = SessionObject.cookieOf(session);
    const hasExpiry = originalMaxAge !== null || this.#loadedMaxAge !== null;
    if (this.#options.rolling === true) return true;
    // A client without a jar would keep a lone version cookie. A renewal can race with a rotation.
    const mayLackJar = !this.#options.rotation && !isBrowser(this.#state.request.header);
    const hasVersion = this.#state.cookies?.hasVersion === true;
    return (this.#stored.hasChanged && hasExpiry) || (hasVersion && mayLackJar);
  }

  #checkToken(): Promise<void> | undefined {
    const state = this.#state;
    return state.hasResponded ? undefined : state.cookies?.check(state, this.#wantsRenewal());
  }

  /** Returns the user whom `req.session` names, "" for a guest, or undefined if that is unknown. */
  #currentUser(): string | undefined {
    const { session } = this.#request;
    try {
      return session ? subjectIfKnown(SessionObject.draftOf(session).values, this.#options) : "";
    } catch {
      // The handler may still remove a value that cannot be saved.
      return undefined;
    }
  }

  /** True if the application clears the cookie, and has neither started a session nor a login. */
  #isCookieLogout(): boolean {
    const [state, first] = [this.#state, this.#firstDraft];
    // Sent headers include the adapter's own clearing. A bearer token does not depend on a cookie.
    if (this.#isCleared || state.hasResponded || state.cookies === undefined) return false;
    if (!clearsSessionCookie(this.#response, state, this.#options)) return false;
    // A move or a rotation issues a token too, but keeps the session.
    if (state.session && state.session.sessionId !== this.#firstSessionId) return false;
    const user = this.#currentUser() ?? "";
    if (user === "" || this.#failure !== undefined) return true;
    if (first === undefined || first.id !== this.#id) return false;
    return user === subjectIfKnown(first.values, this.#options);
  }

  async #logOutByCookie(): Promise<void> {
    this.#isCleared = true;
    const isOnlyLogout = Boolean(this.#state.session?.subject) && Boolean(this.#currentUser());
    // As in express-session, the data goes with the cookie, unless it belongs to a new session.
    if (this.#id !== undefined && this.#id !== this.#firstDraft?.id)
      await this.#stored.end("user-logout");
    else if (this.#id !== undefined || this.#failure !== undefined) await this.#end("user-logout");
    // The browser may have withheld its cookie from this request.
    this.#state.forget();
    if (!isOnlyLogout) return;
    this.#reporter.warnOnce(
      "logged a user out, because the application cleared the session cookie",
      "in a logout, call req.session.destroy() to avoid this warning. Otherwise remove any code that only tidies express-session's old cookie",
    );
  }

  async #end(reason: "user-logout" | "replaced"): Promise<void> {
    const id = this.#id;
    if (reason === "user-logout") this.#id = undefined;
    await this.#stored.end(reason);
    if (id !== undefined && this.#state.cookies?.isChanging === true)
      this.#recent.set(id, NO_SESSION);
  }

  #saveIfNeeded(status: number): Promise<void> | undefined {
    const failure = this.#failure;
    if (failure !== undefined && (!failure.isReported || (this.#mustFail && status < 400))) {
      failure.isReported = true;
      this.#mustFail = false;
      throw failure.error;
    }
    if (failure !== undefined || this.#id === undefined) return undefined;
    const { session } = this.#request;
    if (!(session instanceof SessionObject)) {
      if (this.#options.unset === "destroy") return this.#end("user-logout");
      if (this.#stored.exists) this.#warnOfActivity("unsets req.session");
      return undefined;
    }
    const draft = this.#draftOf(session);
    if (this.#stored.has(draft) || isSameDraft(draft, this.#uninitialized)) return undefined;
    return this.#saveForResponse(draft, CookieLifetime.baselineOf(session.cookie));
  }

  async #saveForResponse(draft: Draft, baseline: Baseline | undefined): Promise<void> {
    // As in express-session, a visitor's first data is lost if the cookie can no longer be set.
    const { hasResponded, cookies } = this.#state;
    if (this.#stored.exists) await this.#writeChange(draft, baseline);
    if (this.#stored.exists) return;
    const isTooLate = hasResponded || cookies?.hasHiddenSession === true;
    if (isTooLate && subjectOf(draft.values, this.#options) === "") return;
    const isUnused = this.#state.session === undefined && withoutEmpty(draft.values).size === 0;
    try {
      await (isUnused ? this.#writeUnused(draft) : this.#write(draft));
    } catch (error) {
      // A logout must succeed even if the user's remaining data is too large for an anonymous session.
      const field = error instanceof SessionAuthorityError && error.metadata.get("field");
      const isLogout =
        this.#stored.hasEndedLogin && subjectIfKnown(draft.values, this.#options) === "";
      if (field !== "attributes" || !isLogout) throw error;
      this.#uninitialized = draft;
      this.#reporter.warn("discarded the data that remained after a logout", causeOf(error));
    }
  }

  /** Writes a draft. An outage is no failure if a stored session only gains empty values. */
  async #writeChange(draft: Draft, baseline: Baseline | undefined): Promise<void> {
    try {
      await this.#write(draft, baseline);
    } catch (error) {
      const last = this.#lastDraft;
      if (isPermanent(error) || !this.#stored.exists || last === undefined) throw error;
      // Even an empty value can grant a role, so its removal must not be dropped.
      const values = withoutEmpty(draft.values, last.values);
      if (!isSameDraft({ ...draft, values }, last)) throw error;
      this.#uninitialized = draft;
      this.#reporter.warn("could not add empty values to a session", causeOf(error));
    }
  }

  /** Creates a session without data. If the authority cannot, the response loses nothing. */
  async #writeUnused(draft: Draft): Promise<void> {
    try {
      await this.#write(draft);
    } catch (error) {
      const isUnavailable = error instanceof SessionRefusal && error.code === "unavailable";
      const cause = isUnavailable ? error.cause : error;
      if (!(cause instanceof SessionAuthorityError)) throw error;
      if (!isUnavailable && cause.reason !== "tenant-limit-reached") throw error;
      this.#uninitialized = draft;
      countOn(this.#state.sessions, "unsavedSessions");
      this.#reporter.warn(
        "could not save a new session without data",
        outageOf(error, this.#state.sessions) ?? cause.reason,
      );
    }
  }

  async #write(draft: Draft, baseline?: Baseline): Promise<void> {
    const isExpired = draft.maxAge === 0;
    // An expired cookie of a new session must not end a session that this request could not use.
    if (isExpired && this.#state.session === undefined) return;
    try {
      await (isExpired ? this.#stored.end("user-logout") : this.#stored.save(draft, baseline));
    } catch (error) {
      if (this.#isRevokedLogin(error)) warnOfRevokedLogin(this.#state.context.reporter);
      throw error;
    }
    this.#lastDraft = draft;
    const { session } = this.#state;
    if (session !== undefined) this.#recent.set(draft.id, session.sessionId);
  }

  #isRevokedLogin(error: unknown): boolean {
    const isRevoked = error instanceof SessionRefusal && error.code === "revoked";
    return isRevoked && this.#stored.hasEndedLogin && !this.#stored.exists;
  }

  /** Runs operations one at a time. Without a callback, a failure goes to the error handler. */
  #run(done: Done | undefined, operation: () => Promise<void>): void {
    // The caller may have lost the request's context, as in the callback of a connection pool.
    const { ownCalls } = this.#state;
    const finish = (...error: [unknown?]): void => {
      if (this.#lastOperation === running) this.#lastOperation = undefined;
      if (!done) return;
      ownCalls.run(() => {
        if (error.length === 0) callBack(done);
        else process.nextTick(done, ...error);
      });
    };
    const running: Promise<void> = Promise.resolve(this.#lastOperation)
      .then(() => ownCalls.run(operation))
      .then(
        () => {
          finish();
        },
        (error: unknown) => {
          explainOutage(error, this.#state.sessions, this.#reporter);
          this.#failure = { error, isReported: Boolean(done) };
          this.#mustFail = this.#state.validation.kind === "stale";
          const isLate = !done && this.#state.hasResponded;
          if (isLate && this.#options.logger) {
            this.#reporter.log("could not change a session after the response", {
              error: errorClassOf(error),
              cause: error instanceof SessionAuthorityError ? error.reason : causeOf(error),
            });
          } else if (
            (done || isLate) &&
            isPermanent(error) &&
            !(error instanceof NothingToReload || this.#isRevokedLogin(error))
          ) {
            // No error handler sees this failure, and callbacks often ignore it.
            this.#reporter.warn("a method of req.session failed", causeOf(error));
          }
          finish(error);
        },
      );
    this.#lastOperation = running;
  }

  #savesUninitialized(): boolean {
    const { request, cookies, validation, context, isPassive } = this.#state;
    // Socket.IO polls often, and a bearer token's client ignores cookies.
    const takesCookie = cookies !== undefined && request.isTransport !== true;
    if (this.#options.saveUninitialized === false || !takesCookie || isPassive) return false;
    // In these requests the browser may hold a session, which a new cookie would replace.
    const outcome = validation.kind === "invalid" ? validation.outcome : undefined;
    if (outcome === "rotated" || outcome === "binding-mismatch") return false;
    return ["both", "elsewhere"].includes(reachBySite(request, context.options));
  }

  #load(session: Session): void {
    const { sessionId, attributes } = session;
    const settings = decodeSettings(attributes);
    const maxAge = attributes.get(PERSISTENT_ATTRIBUTE) === "false" ? null : this.#defaultMaxAge();
    this.#loadedMaxAge = settings === undefined ? maxAge : settings.maxAge;
    const id = attributes.get("id") ?? this.#oldSessions.idOf(session) ?? sessionId;
    const values = this.#valuesOf(session);
    const loaded = this.#install(id, this.#loadedMaxAge, values);
    this.#lastDraft = toDraft(loaded, id, values.texts);
    this.#stored.markSaved(this.#lastDraft, session);
    if (this.#recent.get(id) !== sessionId) this.#recent.set(id, sessionId);
  }

  #generate(): SessionObject {
    const { genid = randomId } = this.#options;
    const id = genid(this.#state.request.native);
    // An application's own `genid` may return an id that is in use.
    if (this.#options.genid === undefined) this.#recent.set(id, NO_SESSION);
    return this.#install(id, this.#defaultMaxAge());
  }

  #defaultMaxAge(): number | null {
    const { maxAge, expires } = this.#options.cookie ?? {};
    return maxAge ?? (expires ? msUntil(expires, this.#state.context.clock) : null);
  }

  #install(id: string, maxAge: number | null, values?: SharedValues): SessionObject {
    const { clock, options } = this.#state.context;
    const { domain, secure, sameSite, partitioned } = options.cookie ?? {};
    const attributes = { path: "/", httpOnly: true, domain, secure, sameSite, partitioned };
    const cookie = new CookieLifetime(clock, attributes, maxAge);
    CookieLifetime.link(cookie, this.#stored.baseline);
    this.#id = this.#request.sessionID = this.#state.label = id;
    return (this.#request.session = this.#installed =
      new SessionObject(this, { id, cookie }, values));
  }
}
