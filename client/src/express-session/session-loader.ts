import type { ServerResponse } from "node:http";

import type { Request } from "express";

import { BoundedMap } from "../base/bounded-map.js";
import { sessionIdOf } from "../base/token.js";
import type { SessionClient } from "../session-client.js";
import type { GateOptions } from "../web/gate-options.js";
import type { GateRequest } from "../web/gate-parts.js";
import { describeRequest } from "../web/node-http.js";
import { SessionActions } from "../web/session-actions.js";
import { SessionGate, type Visit } from "../web/session-gate.js";
import { NO_TOKEN, type VisitState } from "../web/visit-state.js";
import { OldSessions } from "./old-store.js";
import { gateCookie, type SessionOptions } from "./options.js";

/** How long requests with a replaced token count as concurrent with the replacement. */
const CONCURRENT_MS = 10_000;
const REPLACED_MAX = 10_000;

/** A request that the gate has let through. */
export interface Loaded {
  readonly visit: Visit;
  readonly state: VisitState<Request>;
  readonly options: SessionOptions;
  readonly old: OldSessions;
}

/** Finds the session of a request, in Coatcheck or in express-session's old store. */
export class SessionLoader {
  readonly #options: SessionOptions;
  readonly #gate: SessionGate<Request>;
  /** The gate for requests without HTTPS, if `cookie.secure` is `"auto"`. */
  readonly #plainGate: SessionGate<Request> | undefined;
  readonly #old: OldSessions;
  /** When each session's replaced token was first presented to this process. */
  readonly #replacedAtMs = new BoundedMap<string, number>(REPLACED_MAX, () => undefined);
  #isProtocolChecked = false;

  constructor(sessions: SessionClient, options: SessionOptions) {
    const { secure = true } = options.cookie ?? {};
    this.#options = options;
    this.#old = new OldSessions(options);
    this.#gate = new SessionGate(sessions, this.#gateOptions(secure !== false));
    this.#plainGate =
      secure === "auto" ? new SessionGate(sessions, this.#gateOptions(false)) : undefined;
  }

  /** Rejects with a `SessionRefusal` if the request must stop, or with the old store's error. */
  async load(request: Request, response: ServerResponse): Promise<Loaded> {
    this.#old.parserSecret = (request as { secret?: string }).secret;
    const described = describeRequest(request, response);
    const gateRequest = {
      ...described,
      native: request,
      ipAddress: request.ip ?? described.ipAddress,
      form: (): unknown => request.body,
    };
    this.#warnIfPlain(gateRequest);
    const loaded = await this.#open(gateRequest);
    if (!(await this.#old.move(loaded.state))) {
      this.#forgetIfStranded(loaded.state);
      return loaded;
    }
    // Hide the token, so that the gate exchanges the old cookie.
    const hidden = `${loaded.state.parts.cookies.nameOf()}=`;
    const cookie = (described.header("cookie") ?? "")
      .split(";")
      .filter((pair) => !pair.trimStart().startsWith(hidden))
      .join(";");
    return await this.#open({
      ...gateRequest,
      header: (name) => (name === "cookie" ? cookie : described.header(name)),
    });
  }

  async #open(request: GateRequest<Request>): Promise<Loaded> {
    const gate = this.#plainGate && !this.#isHttps(request) ? this.#plainGate : this.#gate;
    const visit = await gate.open(request);
    if (visit.refusal !== undefined) throw visit.refusal;
    const state = SessionActions.stateOf<Request>(visit.coatcheck);
    state.clearsRefused = false;
    const { clientId = "" } = this.#options;
    // Separate secrets kept applications apart. One's user ids may mean other users in another.
    if (state.session !== undefined && state.session.clientId !== clientId) {
      state.token = undefined;
      state.validation = NO_TOKEN;
    }
    return { visit, state, options: this.#options, old: this.#old };
  }

  /**
   * A request with a replaced token cannot start an anonymous session, whose cookie would overwrite
   * the successor's. A browser that keeps sending that token has missed the successor, so it can.
   */
  #forgetIfStranded(state: VisitState<Request>): void {
    const { validation, token = "", parts } = state;
    if (validation.kind !== "invalid" || validation.outcome !== "rotated") return;
    const sessionId = sessionIdOf(token) ?? "";
    const nowMs = parts.clock.monotonicMs();
    const sinceMs = this.#replacedAtMs.get(sessionId) ?? nowMs;
    this.#replacedAtMs.set(sessionId, sinceMs);
    if (nowMs - sinceMs > CONCURRENT_MS) state.validation = NO_TOKEN;
  }

  /** Explains once why a test or a development server does not stay logged in. */
  #warnIfPlain(request: GateRequest<Request>): void {
    if (this.#isProtocolChecked) return;
    this.#isProtocolChecked = true;
    const isDeliberate = this.#options.cookie?.secure !== undefined;
    const isProxied = request.header("x-forwarded-proto") !== undefined;
    if (isDeliberate || isProxied || this.#isHttps(request)) return;
    process.emitWarning(
      "Coatcheck: the session cookie is Secure, but this request used plain HTTP. Set cookie.secure to false for development and tests, or to true to remove this warning",
    );
  }

  #isHttps({ native, header }: GateRequest<Request>): boolean {
    const { proxy } = this.#options;
    if (Reflect.get(native.socket, "encrypted") === true) return true;
    if (proxy === undefined) return native.secure;
    return proxy && /^\s*https\s*(?:,|$)/i.test(header("x-forwarded-proto") ?? "");
  }

  #gateOptions(secure: boolean): GateOptions<Request> {
    const options = this.#options;
    const { rotation, clientId, tenantId, binding, logger, clock, store } = options;
    const { csrf = { exempt: () => true } } = options;
    const imported = {
      name: options.name ?? options.key ?? "connect.sid",
      idOf: (value: string) => this.#old.idInCookie(value),
      keep: store !== undefined,
    };
    const shared = { csrf, rotation, clientId, tenantId, binding, logger, clock };
    // The gate accepts an explicit `undefined` for each of the shared options.
    return { ...shared, imported, cookie: gateCookie(options, secure) } as GateOptions<Request>;
  }
}
