import { type Clock, systemClock } from "../base/clock.js";
import { withMethods } from "../options/option-validators.js";
import { readArgument, readOptions } from "../options/read-options.js";
import type { ClientLike, SessionClient } from "../session-client.js";
import { admit } from "./admit.js";
import { CsrfTokens } from "./csrf.js";
import type { GateContext, GateRequest, ResponseHeaders } from "./gate-context.js";
import { type GateOptions, gateOptionSchema, type Rule } from "./gate-options.js";
import { SessionRefusal } from "./refusal.js";
import { Reporter } from "./reporter.js";
import type { RequestSession } from "./request-session.js";
import { RotationSchedule } from "./rotation-schedule.js";
import { SessionActions } from "./session-actions.js";
import { SessionCookies } from "./session-cookies.js";
import { VisitState } from "./visit-state.js";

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
}

/**
 * The framework-independent core of the web adapters. Use it to build an adapter for another
 * framework.
 */
export class SessionGate<Native> {
  readonly #sessions: SessionClient;
  readonly #context: GateContext<Native>;

  /** Throws an `InvalidArgumentError` for an unknown or invalid option. */
  constructor(sessions: ClientLike, given: GateOptions<Native> = {}) {
    const client = withMethods<SessionClient>("a client from createSessionClient()", ["validate"]);
    this.#sessions = readArgument(sessions, "sessions", client);
    const options = readOptions(given, gateOptionSchema<Native>());
    const { csrf, rotation, imported, cookie } = options;
    if (imported?.keep === true && imported.domain !== undefined && cookie?.domain === undefined) {
      process.emitWarning(
        "Coatcheck: imported.domain and imported.keep are set without cookie.domain. Only the first host that exchanges a cookie gets its session, and a stolen cookie is not detected",
      );
    }
    const clock = withWallClock(options.clock ?? systemClock);
    this.#context = {
      options,
      clock,
      cookies: new SessionCookies(options.cookie),
      csrfTokens: csrf?.secrets === undefined ? undefined : new CsrfTokens(csrf.secrets),
      reporter: new Reporter(options.logger),
      schedule: rotation === undefined ? undefined : new RotationSchedule(rotation.everyMs, clock),
    };
  }

  /**
   * Runs the CSRF checks on a request and validates its token. It rejects only if an option
   * callback throws or returns an invalid value.
   */
  async open(request: GateRequest<Native>): Promise<Visit> {
    const { tenantId } = this.#context.options;
    const sessions =
      tenantId === undefined ? this.#sessions : this.#sessions.tenant(tenantId(request.native));
    const state = new VisitState(this.#context, request, sessions);
    return new OpenVisit(state, await admit(state));
  }
}

/**
 * An object that lives as long as a request and refers to it must not be a literal. Once a literal's
 * objects have survived a garbage collection, as during slow requests, V8 allocates all later ones in
 * the old generation. Each then retains its whole request until a full collection, which can double
 * the CPU time of a request. V8 never does that for instances of a class.
 */
class OpenVisit<Native> implements Visit {
  readonly refusal: Visit["refusal"];
  readonly coatcheck: RequestSession;
  readonly writeHeaders: Visit["writeHeaders"];

  constructor(state: VisitState<Native>, refusal: Visit["refusal"]) {
    this.refusal = state.gateRefusal = refusal;
    this.coatcheck = new SessionActions(state);
    this.writeHeaders = (headers) => {
      state.hasResponded = true;
      const cookies = state.cookies?.take(state) ?? [];
      for (const cookie of cookies) headers.append("set-cookie", cookie);
      // Keep HTTP caches from serving a token to other users, or a private page after a logout.
      if (cookies.length > 0) forbidStoring(headers);
      else if (state.token !== undefined && !headers.has("cache-control"))
        headers.set("cache-control", "no-store");
    };
  }
}

/** The option `clock` accepts an object that has only `monotonicMs`. */
function withWallClock(clock: Clock): Clock {
  if (typeof Reflect.get(clock, "wallMs") === "function") return clock;
  return { ...systemClock, monotonicMs: () => clock.monotonicMs() };
}

/** True if a request may proceed without another validation. `rule` must come from `readRule`. */
export function isKnownToPass({ refusal, coatcheck }: Visit, rule?: Rule): boolean {
  if (refusal !== undefined) return false;
  return rule === undefined || SessionActions.isKnownToSatisfy(coatcheck, rule);
}

/**
 * Returns the refusal for a request, from the gate's own checks or from `rule`; undefined if it may
 * proceed. `rule` must come from `readRule`.
 */
export async function refusalOf(visit: Visit, rule?: Rule): Promise<SessionRefusal | undefined> {
  if (visit.refusal !== undefined || isKnownToPass(visit, rule)) return visit.refusal;
  try {
    await visit.coatcheck.require(rule);
    return undefined;
  } catch (error) {
    if (error instanceof SessionRefusal) return error;
    throw error;
  }
}
