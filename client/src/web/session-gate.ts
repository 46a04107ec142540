import { arrivalsOf } from "../base/arrival.ts";
import { andThen, type Awaitable, recover } from "../base/awaitable.ts";
import { systemClock } from "../base/clock.ts";
import { Reporter } from "../base/reporter.ts";
import { withMethods } from "../options/option-validators.ts";
import { readArgument, readOptions } from "../options/read-options.ts";
import type { SessionClient } from "../session-client.ts";
import { admit } from "./admit.ts";
import { CsrfTokens } from "./csrf.ts";
import type { GateContext, GateRequest, ResponseHeaders } from "./gate-context.ts";
import { type GateOptions, gateOptionSchema, type Rule } from "./gate-options.ts";
import { SessionRefusal } from "./refusal.ts";
import { ConnectionCloser } from "./request-follower.ts";
import type { RequestSession } from "./request-session.ts";
import { RequestStart } from "./request-start.ts";
import { RotationSchedule } from "./rotation-schedule.ts";
import { SessionActions } from "./session-actions.ts";
import { SessionCookies } from "./session-cookies.ts";
import { VisitState } from "./visit-state.ts";

/**
 * The headers that a CDN or proxy obeys instead of `Cache-Control`, each with the value that
 * forbids storing the response.
 */
const OVERRIDES: ReadonlyMap<string, string> = new Map([
  ["cdn-cache-control", "no-store"],
  ["akamai-cache-control", "no-store"],
  ["cloudflare-cdn-cache-control", "no-store"],
  ["netlify-cdn-cache-control", "no-store"],
  ["vercel-cdn-cache-control", "no-store"],
  ["surrogate-control", "no-store"],
  ["edge-control", "no-store"],
  ["x-accel-expires", "0"],
  ["x-litespeed-cache-control", "no-cache"],
]);

/** Forbids every cache to store a response, whichever caching headers the handler has set. */
function forbidStoring(headers: ResponseHeaders): void {
  // By convention, the name of a header for one kind of cache has this ending (RFC 9213).
  const targeted = [...(headers.keys?.() ?? [])].filter((name) => /-cache-control$/i.test(name));
  for (const name of targeted) headers.set(name, "no-store");
  for (const [name, value] of OVERRIDES) if (headers.has(name)) headers.set(name, value);
  // Without this directive, compression middleware and proxies would buffer server-sent events.
  const isVerbatim = /\bno-transform\b/i.test(String(headers.get?.("cache-control")));
  headers.set("cache-control", isVerbatim ? "no-store, no-transform" : "no-store");
}

export type { ResponseHeaders };

/** The result of checking one request with {@link SessionGate.open}. */
export interface Visit {
  /** The session object to pass to the request's handler. */
  readonly coatcheck: RequestSession;
  /**
   * The response to send instead of running the handler, or `undefined` if the request may proceed.
   */
  readonly refusal: SessionRefusal | undefined;
  /**
   * Adds `Set-Cookie` and `Cache-Control` to the response. Call it once, just before the headers
   * are sent, including for error responses.
   */
  writeHeaders(headers: ResponseHeaders): void;
  /**
   * Follows the session of a stream or socket until the request ends. When the session ends, `close`
   * runs after the handler's own listeners, and must close the connection without throwing. Guests
   * and routes with `follow: false` are not followed. Only a request's first call has an effect.
   */
  closeWithSession(close: (refusal: SessionRefusal) => void): void;
}

/**
 * The framework-independent core of the web adapters. Use it to build an adapter for another
 * framework.
 */
export class SessionGate<Native> {
  readonly #gate: GateContext<Native>;

  /** Throws an `InvalidArgumentError` for an unknown or invalid option. */
  constructor(sessions: SessionClient, given: GateOptions<Native> = {}) {
    this.#gate = createGate(sessions, given);
  }

  /**
   * Runs the CSRF checks on a request and validates its token. It rejects only if an option
   * callback throws or returns an invalid value. The function that calls this must go on to run the
   * handler, because the revocations that it starts count as the request's own.
   */
  async open(request: GateRequest<Native>): Promise<Visit> {
    return await enterVisit(this.#gate, request);
  }
}

/** Throws an `InvalidArgumentError` for an unknown or invalid option. */
export function createGate<Native>(
  client: SessionClient,
  given: GateOptions<Native> = {},
): GateContext<Native> {
  const validator = withMethods<SessionClient>("a client from createSessionClient()", ["validate"]);
  const sessions = readArgument(client, "sessions", validator);
  const options = readOptions(given, gateOptionSchema<Native>());
  const { csrf, rotation, imported, cookie } = options;
  if (imported?.keep === true && imported.domain !== undefined && cookie?.domain === undefined) {
    process.emitWarning(
      "Coatcheck: imported.domain and imported.keep are set without cookie.domain. Only the first host that exchanges a cookie gets its session, and a stolen cookie is not detected",
    );
  }
  const clock = options.clock ?? systemClock;
  return {
    sessions,
    arrivals: arrivalsOf(sessions),
    options,
    clock,
    cookies: new SessionCookies(options.cookie),
    csrfTokens: csrf?.secrets === undefined ? undefined : new CsrfTokens(csrf.secrets),
    reporter: new Reporter(options.logger),
    schedule: rotation === undefined ? undefined : new RotationSchedule(rotation.everyMs, clock),
  };
}

/** Like {@link SessionGate.open}, but a cache hit does not wait, and an error may be thrown. */
export function enterVisit<Native>(
  gate: GateContext<Native>,
  request: GateRequest<Native>,
  start = new RequestStart(),
): Awaitable<Visit> {
  start.ownCalls.enter();
  return openVisit(gate, request, start);
}

/** Like `enterVisit`, for an adapter that calls the handler, which it must do in `runHandler`. */
export function openVisit<Native>(
  gate: GateContext<Native>,
  request: GateRequest<Native>,
  start = new RequestStart(),
): Awaitable<Visit> {
  const state = new VisitState(gate, request, start);
  return andThen(admit(state), (refusal) => new OpenVisit(state, refusal));
}

/**
 * Nothing that refers to a request may be allocated in V8's old generation. It would retain the whole
 * request until a full collection, which can double the CPU time of a request. V8 allocates there:
 *
 * - the objects of a literal, once some have survived a garbage collection, as during slow requests;
 * - a function literal that is assigned to a property, as in `this.name = () => {}`.
 *
 * It never does so for the instances of a class, or for their fields' initializers.
 */
class OpenVisit<Native> implements Visit {
  readonly refusal: Visit["refusal"];
  readonly coatcheck: RequestSession;
  readonly #state: VisitState<Native>;

  constructor(state: VisitState<Native>, refusal: Visit["refusal"]) {
    this.refusal = state.gateRefusal = refusal;
    this.coatcheck = new SessionActions(state);
    this.#state = state;
  }

  readonly writeHeaders = (headers: ResponseHeaders): void => {
    const state = this.#state;
    state.hasResponded = true;
    const cookies = state.cookies?.take(state) ?? [];
    for (const cookie of cookies) headers.append("set-cookie", cookie);
    // Keep HTTP caches from serving a token to other users, or a private page after a logout.
    if (cookies.length > 0) forbidStoring(headers);
    else if (state.token !== undefined && !headers.has("cache-control"))
      headers.set("cache-control", "no-store");
  };

  closeWithSession(close: (refusal: SessionRefusal) => void): void {
    this.#state.closer ??= ConnectionCloser.start(this.#state, close);
  }
}

/**
 * Returns the refusal for a request, from the gate's own checks or from `rule`; undefined if it may
 * proceed. `rule` must come from `readRule`.
 */
export function refusalOf(visit: Visit, rule?: Rule): Awaitable<SessionRefusal | undefined> {
  const { refusal, coatcheck } = visit;
  if (refusal !== undefined || rule === undefined) return refusal;
  SessionActions.stateOf(coatcheck).showGuestIfAllowed(rule);
  if (SessionActions.isKnownToSatisfy(coatcheck, rule)) return undefined;
  return recover(
    () => andThen(SessionActions.of(coatcheck).check(rule), () => undefined),
    (error) => {
      if (error instanceof SessionRefusal) return error;
      throw error;
    },
  );
}
