import { randomBytes } from "node:crypto";

import type { Request } from "express";

import { errorClassOf } from "../base/errors.js";
import type { Session } from "../base/session.js";
import { PERSISTENT_ATTRIBUTE } from "../web/session-cookies.js";
import type { VisitState } from "../web/visit-state.js";
import { CookieLifetime, msUntil } from "./cookie-lifetime.js";
import type { OldSessions } from "./old-store.js";
import type { SessionOptions } from "./options.js";
import {
  decodeSettings,
  decodeValues,
  type Draft,
  isSameDraft,
  subjectOf,
  toDraft,
} from "./session-data.js";
import type { Loaded } from "./session-loader.js";
import { type Done, type Operations, SessionObject } from "./session-object.js";
import { StoredSession } from "./stored-session.js";

/** The properties that express-session adds to a request. */
interface SessionRequest {
  session?: SessionObject | null;
  sessionID?: string;
}

/** Provides `req.session` for one request, and decides when to save it. */
export class SessionTracker implements Operations {
  readonly #state: VisitState<Request>;
  readonly #request: SessionRequest;
  readonly #options: SessionOptions;
  readonly #old: OldSessions;
  readonly #stored: StoredSession;
  /** The id of the session that may be saved. It is undefined after `destroy`. */
  #id: string | undefined;
  /** The first draft of a new session that is saved only if it changes. */
  #uninitialized: Draft | undefined;
  #loadedMaxAge: number | null = null;
  #lastOperation: Promise<void> | undefined;
  /** Set once an operation has failed. The session is then no longer saved automatically. */
  #failure: { readonly error: unknown; isReported: boolean } | undefined;

  constructor(loaded: Loaded) {
    const { state, options } = loaded;
    this.#old = loaded.old;
    this.#state = state;
    this.#request = state.request.native as SessionRequest;
    this.#options = options;
    this.#stored = new StoredSession(loaded);
    if (state.session !== undefined) {
      this.#load(state.session);
      return;
    }
    const created = this.#generate();
    if (!this.#savesUninitialized()) this.#uninitialized = toDraft(created, created.id);
  }

  save(session: SessionObject, done?: Done): void {
    this.#run(done, async () => {
      if (session.id !== this.#id) {
        throw new Error("Cannot save a session that has been destroyed or regenerated");
      }
      await this.#write(toDraft(session, session.id));
      this.#uninitialized = undefined;
    });
  }

  reload(done?: Done): void {
    this.#run(done, async () => {
      if (!this.#stored.exists) throw new Error("failed to load session");
      this.#load(await this.#stored.read());
    });
  }

  regenerate(done?: Done): void {
    this.#run(done, async () => {
      await this.#stored.end("replaced");
      this.#generate();
      this.#uninitialized = undefined;
    });
  }

  destroy(done?: Done): void {
    delete this.#request.session;
    this.#run(done, async () => {
      this.#id = undefined;
      await this.#stored.end("user-logout");
    });
  }

  /** Saves the session for the response. Returns undefined if there is nothing to wait for. */
  prepare(): Promise<void> | undefined {
    try {
      return this.#lastOperation?.then(() => this.prepare()) ?? this.#saveIfNeeded();
    } catch (error) {
      // A value that JSON cannot encode must reach the error handler like any other failure.
      return Promise.reject(error instanceof Error ? error : new Error(String(error)));
    }
  }

  /** Renews the cookie if needed, and returns its expiry. Call it just before the headers are sent. */
  finishCookie(): Date | null {
    const { session } = this.#request;
    if (!(session instanceof SessionObject)) return null;
    const { expires } = session.touch().cookie;
    const { hasChanged } = this.#stored;
    const hadExpiry = this.#loadedMaxAge !== null;
    if (this.#options.rolling === true || (hasChanged && (expires !== null || hadExpiry))) {
      this.#state.renewCookie();
    }
    return expires;
  }

  #saveIfNeeded(): Promise<void> | undefined {
    const failure = this.#failure;
    if (failure?.isReported === false) {
      failure.isReported = true;
      throw failure.error;
    }
    if (failure !== undefined || this.#id === undefined) return undefined;
    const { session } = this.#request;
    if (!(session instanceof SessionObject)) {
      const destroys = this.#options.unset === "destroy" && this.#stored.exists;
      return destroys ? this.#stored.end("user-logout") : undefined;
    }
    const draft = toDraft(session, session.id);
    if (this.#stored.has(draft) || isSameDraft(draft, this.#uninitialized)) return undefined;
    return this.#saveForResponse(draft);
  }

  async #saveForResponse(draft: Draft): Promise<void> {
    // As in express-session, a visitor's first data is lost if the cookie can no longer be set.
    const isTooLate = this.#state.hasResponded && subjectOf(draft.values, this.#options) === "";
    if (this.#stored.exists) await this.#write(draft);
    if (!this.#stored.exists && !isTooLate) await this.#write(draft);
  }

  async #write(draft: Draft): Promise<void> {
    const isExpired = draft.maxAge === 0;
    await (isExpired ? this.#stored.end("user-logout") : this.#stored.save(draft));
  }

  /** Runs operations one at a time. Without a callback, a failure goes to the error handler. */
  #run(done: Done | undefined, operation: () => Promise<void>): void {
    const finish = (...error: [unknown?]): void => {
      if (this.#lastOperation === running) this.#lastOperation = undefined;
      // Leave the promise chain, so that an exception in the callback is not swallowed.
      if (done !== undefined) process.nextTick(done, ...error);
    };
    const running: Promise<void> = Promise.resolve(this.#lastOperation)
      .then(operation)
      .then(
        () => {
          finish();
        },
        (error: unknown) => {
          this.#failure = { error, isReported: done !== undefined };
          if (done === undefined && this.#state.hasResponded) {
            this.#options.logger?.warn("could not change a session after the response", {
              error: errorClassOf(error),
            });
          }
          finish(error);
        },
      );
    this.#lastOperation = running;
  }

  #savesUninitialized(): boolean {
    const { request, cookies, validation } = this.#state;
    // In these requests the browser may hold a session, which a new cookie would replace.
    const isRotated = validation.kind === "invalid" && validation.outcome === "rotated";
    const isWithheld =
      request.header("sec-fetch-site") === "cross-site" &&
      (request.method !== "GET" || request.header("sec-fetch-dest") !== "document");
    const isWanted = this.#options.saveUninitialized ?? true;
    // Socket.IO polls often, and a bearer token's client ignores cookies.
    const takesCookie = cookies !== undefined && request.isTransport !== true;
    return isWanted && takesCookie && !isRotated && !isWithheld;
  }

  #load(session: Session): void {
    const { sessionId, subject, attributes } = session;
    const settings = decodeSettings(attributes);
    const { [PERSISTENT_ATTRIBUTE]: isPersistent, ...values } = decodeValues(attributes);
    // `coatcheck import` and the other adapters store the user only as the subject.
    if (settings === undefined && subject !== "" && this.#options.subject === undefined) {
      values["passport"] ??= { user: subject };
    }
    const maxAge = isPersistent === false ? null : this.#defaultMaxAge();
    this.#loadedMaxAge = settings === undefined ? maxAge : settings.maxAge;
    const id = attributes.get("id") ?? this.#old.idOf(session) ?? sessionId;
    const loaded = this.#install(id, this.#loadedMaxAge, values);
    this.#stored.markSaved(toDraft(loaded, loaded.id));
  }

  #generate(): SessionObject {
    const { genid = () => randomBytes(24).toString("base64url") } = this.#options;
    return this.#install(genid(this.#state.request.native), this.#defaultMaxAge(), {});
  }

  #defaultMaxAge(): number | null {
    const { maxAge, expires } = this.#options.cookie ?? {};
    return maxAge ?? (expires ? msUntil(expires, this.#state.parts.clock) : null);
  }

  #install(id: string, maxAge: number | null, values: object): SessionObject {
    const { clock, options } = this.#state.parts;
    const { domain, secure, sameSite, partitioned } = options.cookie ?? {};
    const attributes = { path: "/", httpOnly: true, domain, secure, sameSite, partitioned };
    const cookie = new CookieLifetime(clock, attributes, maxAge);
    this.#id = this.#request.sessionID = id;
    return (this.#request.session = new SessionObject(this, { id, cookie }, values));
  }
}
