import type { ServerResponse } from "node:http";

import type { Request } from "express";

import type { Awaitable } from "../base/awaitable.ts";
import { BoundedMap } from "../base/bounded-map.ts";
import type { Session } from "../base/session.ts";
import { tokenDigest } from "../base/token.ts";
import type { SessionClient } from "../session-client.ts";
import { isSafeMethod } from "../web/csrf.ts";
import type { GateContext, GateRequest } from "../web/gate-context.ts";
import type { GateOptions } from "../web/gate-options.ts";
import { describeRoutedRequest } from "../web/node-http.ts";
import { SessionActions } from "../web/session-actions.ts";
import { forPlainHttp, SessionCookies } from "../web/session-cookies.ts";
import { createGate, openVisit, type Visit } from "../web/session-gate.ts";
import { NO_TOKEN, type VisitState } from "../web/visit-state.ts";
import {
  expectNewerCookie,
  hasUnknownOldCookie,
  OldSessions,
  OVERTAKEN,
  revoke,
} from "./old-store.ts";
import { gateCookie, oldCookieName, type SessionOptions } from "./options.ts";
import { explainCrossOrigin, lacksCookies } from "./origin-check.ts";
import type { SharedValues } from "./request-values.ts";
import { textsOf } from "./session-data.ts";
import type { SessionDirectory } from "./session-directory.ts";
import { SessionObject } from "./session-object.ts";
import { SubjectCheck } from "./subject-check.ts";

/** How long requests with a replaced token count as concurrent with the replacement. */
const CONCURRENT_MS = 10_000;
const REPLACED_MAX = 10_000;

/** A request that the gate has let through. */
export interface LoadedRequest {
  readonly visit: Visit;
  readonly actions: SessionActions<Request>;
  readonly state: VisitState<Request>;
  readonly directory: SessionDirectory;
  readonly options: SessionOptions;
  readonly old: OldSessions;
  readonly valuesOf: (session: Session) => SharedValues;
}

/** Finds the session of a request, in Coatcheck or in express-session's old store. */
export class SessionLoader {
  readonly #options: SessionOptions;
  readonly #gate: GateContext<Request>;
  /** The gate for requests without HTTPS, if `cookie.secure` is `"auto"`. */
  readonly #plainGate: GateContext<Request> | undefined;
  readonly #plainCookies: SessionCookies | undefined;
  /** The cookies that can identify a session. */
  readonly #cookieNames: string[];
  readonly #directory: SessionDirectory;
  readonly #oldSessions: OldSessions;
  readonly #subjectCheck: SubjectCheck;
  /** When each replaced token was first presented to this process. */
  readonly #replacedAtMs = new BoundedMap<string, number>(REPLACED_MAX, () => undefined);
  /** The data of the cached sessions that have passed the check of their subject. */
  readonly #checked = new WeakMap<Session, SharedValues>();
  readonly #valuesOf = (session: Session): SharedValues =>
    this.#checked.get(session) ?? SessionObject.share(textsOf(session, this.#options));
  #isProtocolChecked = false;

  constructor(sessions: SessionClient, options: SessionOptions, directory: SessionDirectory) {
    const { secure = true } = options.cookie ?? {};
    this.#options = options;
    this.#directory = directory;
    this.#subjectCheck = new SubjectCheck(options, directory.reporter);
    this.#oldSessions = new OldSessions(
      directory.storeOptions.oldStore,
      options,
      directory.reporter,
    );
    this.#gate = createGate(sessions, this.#gateOptions(secure !== false));
    this.#oldSessions.register(sessions);
    this.#cookieNames = [oldCookieName(options), this.#gate.cookies.nameOf()];
    if (secure !== "auto") return;
    this.#plainGate = forPlainHttp(() => createGate(sessions, this.#gateOptions(false)));
    this.#plainCookies = forPlainHttp(() => new SessionCookies(gateCookie(options, false)));
    this.#cookieNames.push(this.#plainCookies.nameOf());
  }

  /** Rejects with a `SessionRefusal` if the request must stop, or with the old store's error. */
  async load(request: Request, response: ServerResponse): Promise<LoadedRequest> {
    this.#oldSessions.parserSecret = (request as { secret?: string }).secret;
    const described = describe(request, response);
    this.#warnIfPlain(described);
    const loaded = this.#accept(await this.#open(described));
    const { state } = loaded;
    if (this.#hasWrongSubject(state)) {
      await this.#oldSessions.destroy(this.#oldSessions.idOf(state.session));
      await revoke(state, "security-policy");
    }
    if (!this.#oldSessions.mayHaveRecord(state) || !(await this.#oldSessions.move(state))) {
      this.#forgetIfOrphaned(state);
      return loaded;
    }
    // Hide the token, so that the gate exchanges the old cookie.
    const hidden = `${state.context.cookies.nameOf()}=`;
    const cookie = (described.header("cookie") ?? "")
      .split(";")
      .filter((pair) => this.#options.exactName === true || !pair.trimStart().startsWith(hidden))
      .join(";");
    const visit = await this.#open({
      ...described,
      header: (name) => (name === "cookie" ? cookie : described.header(name)),
    });
    const moved = this.#accept(visit);
    const { validation } = moved.state;
    const hasEnded = validation.kind === "invalid" && validation.outcome === "revoked";
    if (hasEnded && hasUnknownOldCookie(state)) expectNewerCookie(moved.state);
    // The new session's idle timeout starts now, and the old record must not expire before it.
    await this.#oldSessions.follow(moved.state);
    return moved;
  }

  #open(request: GateRequest<Request>): Awaitable<Visit> {
    const gate = this.#plainGate && !this.#isHttps(request) ? this.#plainGate : this.#gate;
    // With "auto", each protocol has its own cookie.
    const hasOtherCookie =
      gate === this.#plainGate || this.#plainCookies?.read(request.header("cookie")) !== undefined;
    return openVisit(gate, hasOtherCookie ? { ...request, hasOtherCookie } : request);
  }

  #accept(visit: Visit): LoadedRequest {
    const actions = SessionActions.of<Request>(visit.coatcheck);
    const state = SessionActions.stateOf<Request>(actions);
    if (visit.refusal?.code === "cross-origin")
      explainCrossOrigin(visit.refusal, state.request.header("origin"), this.#directory.reporter);
    if (visit.refusal !== undefined) {
      // A caller that ignores the refusal may read this member, which must not show it a user.
      if (state.session === undefined) state.request.native.coatcheck = visit.coatcheck;
      throw visit.refusal;
    }
    // Applications get guests here without asking for them, and their data is in `req.session`, so
    // code that mistook a guest for no session would fail silently.
    state.showsGuest = true;
    const options = this.#options;
    // Separate secrets made applications ignore each other's sessions. The client id does that here.
    if (state.session && state.session.clientId !== (options.clientId ?? "")) state.detach();
    return {
      visit,
      actions,
      state,
      options,
      directory: this.#directory,
      old: this.#oldSessions,
      valuesOf: this.#valuesOf,
    };
  }

  #hasWrongSubject({ session }: VisitState<Request>): boolean {
    if (session === undefined || this.#checked.has(session)) return false;
    if (this.#subjectCheck.rejects(session)) return true;
    this.#checked.set(session, this.#valuesOf(session));
    return false;
  }

  /**
   * A request with a replaced token cannot start an anonymous session, whose cookie would overwrite
   * the successor's. A browser that keeps sending that token has missed the successor, so it can.
   */
  #forgetIfOrphaned(state: VisitState<Request>): void {
    const { validation, token, context } = state;
    if (validation.kind !== "invalid" || validation.outcome !== "rotated") return;
    if (validation === OVERTAKEN) return;
    const digest = tokenDigest(token ?? state.readOldCookie() ?? "");
    const nowMs = context.clock.monotonicMs();
    const sinceMs = this.#replacedAtMs.get(digest) ?? nowMs;
    this.#replacedAtMs.set(digest, sinceMs);
    if (nowMs - sinceMs > CONCURRENT_MS) state.validation = NO_TOKEN;
  }

  /** Explains once why a test or a development server does not stay logged in. */
  #warnIfPlain(request: GateRequest<Request>): void {
    if (this.#isProtocolChecked) return;
    this.#isProtocolChecked = true;
    const isDeliberate = this.#options.cookie?.secure !== undefined;
    const isProxied =
      (request.header("x-forwarded-proto") ?? request.header("forwarded")) !== undefined;
    if (isDeliberate || isProxied || this.#isHttps(request)) return;
    process.emitWarning(
      "Coatcheck: the session cookie is Secure, but this request used plain HTTP. Set cookie.secure to false for development and tests, or to true to remove this warning",
    );
  }

  #isHttps({ native, header, isEncrypted }: GateRequest<Request>): boolean {
    const { proxy, alwaysHttps } = this.#options;
    if (isEncrypted === true || alwaysHttps === true) return true;
    if (proxy === undefined) return native.secure;
    return proxy && /^\s*https\s*(?:,|$)/i.test(header("x-forwarded-proto") ?? "");
  }

  #gateOptions(secure: boolean): GateOptions<Request> {
    const options = this.#options;
    const { rotation, guardLogin, clientId, tenantId, binding, logger, clock } = options;
    const exempt = (request: Request): boolean => lacksCookies(request, this.#cookieNames);
    const { csrf = { exempt }, alwaysHttps, maxStaleOnErrorMs, passive } = options;
    const imported = {
      name: oldCookieName(options),
      idOf: (value: string) => this.#oldSessions.idInCookie(value),
      keep: this.#directory.storeOptions.oldStore !== undefined,
    };
    const shared = { csrf, rotation, guardLogin, clientId, tenantId, binding, logger, clock };
    const cookies = { imported, cookie: gateCookie(options, secure) };
    // The gate accepts an explicit `undefined` for each of the shared options.
    return {
      ...shared,
      ...cookies,
      alwaysHttps,
      maxStaleOnErrorMs,
      passive,
    } as GateOptions<Request>;
  }
}

/** Describes a request, or the Socket.IO handshake that express-socket.io-session passes as one. */
function describe(request: Request, response: ServerResponse): GateRequest<Request> {
  if ("socket" in (request as object)) {
    const described = describeRoutedRequest(request, request, response);
    // method-override lets a forged form pass for a GET.
    const { originalMethod: method = "GET" } = request as { originalMethod?: string };
    const isDisguised = !isSafeMethod(method) && isSafeMethod(described.method);
    return isDisguised ? { ...described, method } : described;
  }
  const { headers, address, secure } = request as Request & { address?: string };
  return {
    native: request,
    method: "GET",
    ipAddress: request.ip ?? address,
    isTransport: true,
    isEncrypted: secure,
    header: (name) => headers[name]?.toString(),
    onEnd: () => undefined,
  };
}
