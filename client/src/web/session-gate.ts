import { systemClock } from "../base/clock.js";
import { withMethods } from "../options/kinds.js";
import { readArgument } from "../options/read-options.js";
import type { SessionClient } from "../session-client.js";
import { admit } from "./admit.js";
import { CsrfTokens } from "./csrf.js";
import { type GateOptions, readGateOptions, type Rule } from "./gate-options.js";
import type { GateParts, GateRequest } from "./gate-parts.js";
import { SessionRefusal } from "./refusal.js";
import type { RequestSession } from "./request-session.js";
import { RotationSchedule } from "./rotation-schedule.js";
import { SessionActions } from "./session-actions.js";
import { SessionCookies } from "./session-cookies.js";
import { VisitState } from "./visit-state.js";

/** The headers of a response that has not begun. `Headers` of the Fetch API has this shape. */
export interface ResponseHeaders {
  has(name: string): boolean;
  set(name: string, value: string): unknown;
  append(name: string, value: string): unknown;
}

/** One request at the gate. */
export interface Visit {
  /** The object that handlers are given. */
  readonly coatcheck: RequestSession;
  /** The answer to give instead of running a handler; undefined if the request may go on. */
  readonly refusal: SessionRefusal | undefined;
  /** Adds cookies and `Cache-Control`. Call it once, as any response begins, a failed one too. */
  writeHeaders(headers: ResponseHeaders): void;
}

/** The sessions of requests, without any framework. Each adapter is a thin layer around one. */
export class SessionGate<Native> {
  readonly #sessions: SessionClient;
  readonly #parts: GateParts<Native>;

  /** Throws `InvalidArgumentError` for an option that is unknown or breaks its bound. */
  constructor(sessions: SessionClient, given: GateOptions<Native> = {}) {
    const client = withMethods<SessionClient>("a client from createSessionClient()", ["validate"]);
    this.#sessions = readArgument(sessions, "sessions", client);
    const options = readGateOptions(given);
    const { clock = systemClock, csrf, rotation } = options;
    this.#parts = {
      options,
      clock,
      cookies: new SessionCookies(options.cookie),
      csrfTokens: csrf?.secrets === undefined ? undefined : new CsrfTokens(csrf.secrets),
      schedule: rotation === undefined ? undefined : new RotationSchedule(rotation.everyMs, clock),
    };
  }

  /** Finds the session of a request. It rejects only for a fault in the options' functions. */
  async open(request: GateRequest<Native>): Promise<Visit> {
    const { tenantId } = this.#parts.options;
    const sessions =
      tenantId === undefined ? this.#sessions : this.#sessions.tenant(tenantId(request.native));
    const state = new VisitState(this.#parts, request, sessions);
    return {
      refusal: await admit(state),
      coatcheck: new SessionActions(state),
      writeHeaders: (headers) => {
        state.hasResponded = true;
        const cookies = state.cookies?.take() ?? [];
        for (const cookie of cookies) headers.append("set-cookie", cookie);
        // No cache may hand a token to others, or keep a page beyond a logout in this browser.
        if (cookies.length > 0 || (state.token !== undefined && !headers.has("cache-control"))) {
          headers.set("cache-control", "no-store");
        }
      },
    };
  }
}

/** Returns the refusal of a visit, by the gate or by a rule if there is one. */
export async function refusalOf(visit: Visit, rule?: Rule): Promise<SessionRefusal | undefined> {
  if (visit.refusal !== undefined || rule === undefined) return visit.refusal;
  try {
    await visit.coatcheck.require(rule);
    return undefined;
  } catch (error) {
    if (error instanceof SessionRefusal) return error;
    throw error;
  }
}
