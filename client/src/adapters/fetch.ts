import { isPending } from "../base/awaitable.ts";
import type { SessionClient } from "../session-client.ts";
import { approximateResponse, headerReader, thrownResponse } from "../web/fetch-messages.ts";
import { FetchRequest } from "../web/fetch-request.ts";
import { needsRelay, relayResponse } from "../web/form-post.ts";
import type { GateContext } from "../web/gate-context.ts";
import { type GateOptions, readRule, type Rule } from "../web/gate-options.ts";
import { type NextHeaders, type NextSessions, nextSessions } from "../web/next-sessions.ts";
import { SessionRefusal } from "../web/refusal.ts";
import type { RequestSession } from "../web/request-session.ts";
import { RequestSlot } from "../web/request-slot.ts";
import { runHandler, SessionActions } from "../web/session-actions.ts";
import { createGate, openVisit, refusalOf, type Visit } from "../web/session-gate.ts";

export type { NextCall, NextHeaders, NextSessions } from "../web/next-sessions.ts";
export * from "./common.ts";

type Answer = Response | Promise<Response>;

/**
 * The options of the Fetch API adapter. A `Request` has no IP address. Under `@hono/node-server`
 * the adapter uses the socket's; on other servers and behind a proxy, supply it through `binding`.
 */
export interface FetchOptions extends GateOptions<Request> {
  /**
   * Returns the response for a refused request, such as a redirect to the login page on 401. By
   * default, the adapter returns a JSON body with `code` and `message`.
   */
  readonly onRefusal?: (refusal: SessionRefusal, request: Request) => Answer;
  /**
   * Builds the response if a wrapped handler throws after a session cookie has changed, so that
   * the browser still receives the cookie. If no cookie has changed, or only the version cookie of
   * `update()`, the adapter rethrows the value instead.
   *
   * By default, the adapter sends a thrown `Response` that the handler built, and answers
   * Next.js's `redirect()` and `notFound()` as Next.js would. It rethrows anything else, unless the
   * response has a new token. It then also converts the values of SvelteKit, React Router and Hono,
   * and logs the rest to the console, including a result of `fetch`, and responds with 500.
   */
  readonly onError?: (error: unknown, request: Request) => Answer;
}

/** The Hono environment type that declares the `coatcheck` variable: `new Hono<SessionEnv>()`. */
export interface SessionEnv {
  /** The variables that the middleware sets on Hono's context. */
  Variables: {
    /** The request's session. */
    coatcheck: RequestSession;
  };
}

/** The part of Hono's context that is used here. */
interface Context {
  readonly req: { readonly raw: Request };
  readonly env?: unknown;
  readonly error: Error | undefined;
  res: Response | undefined;
  set(key: "coatcheck", value: RequestSession): void;
}

type Middleware = (context: Context, next: () => Promise<void>) => Promise<void>;

/**
 * The Hono middleware that sets the `coatcheck` variable. Use its `wrap` method for other
 * frameworks that are based on the Fetch API.
 */
export interface FetchSessions extends Middleware {
  /**
   * Returns a middleware that refuses requests whose session does not meet the rule. Without a
   * rule, it requires a logged-in user.
   */
  require(rule?: Rule): Middleware;
  /**
   * Wraps a Fetch API handler, so that it receives the request's session as its second argument.
   */
  wrap<Incoming extends Request, Rest extends unknown[]>(
    handler: (request: Incoming, coatcheck: RequestSession, ...rest: Rest) => Answer,
  ): (request: Incoming, ...rest: Rest) => Promise<Response>;
  /** Applies this adapter's options to Next.js's server components and server actions. */
  readonly forNext: (next: NextHeaders) => NextSessions;
}

/**
 * Creates the adapter for Hono and the Fetch API. Throws an `InvalidArgumentError` for an unknown
 * or invalid option.
 */
export function coatcheck(sessions: SessionClient, given: FetchOptions = {}): FetchSessions {
  const { onRefusal = defaultResponse, onError, ...options } = given;
  const gate = createGate(sessions, options);
  const visits = new RequestSlot<Visit>();

  /** Returns the response for a value that a handler threw, or throws it again. */
  function responseFor(error: unknown, incoming: FetchRequest, visit: Visit): Answer {
    const request = incoming.native;
    incoming.end();
    if (error instanceof SessionRefusal) return onRefusal(error, request);
    const change = cookieChangeOf(visit);
    if (change === "none") throw error;
    if (onError !== undefined) return onError(error, request);
    const exact = thrownResponse(error);
    if (exact === undefined && change !== "token") throw error;
    return exact ?? approximateResponse(error) ?? logAndFail(error);
  }

  function guard(rule?: Rule): Middleware {
    async function pass(visit: Visit, context: Context, next: () => Promise<void>): Promise<void> {
      context.set("coatcheck", visit.coatcheck);
      const checked = refusalOf(visit, rule);
      const refusal = isPending(checked) ? await checked : checked;
      if (refusal === undefined) await runHandler(visit.coatcheck, next);
      else context.res = await onRefusal(refusal, context.req.raw);
    }
    async function open(context: Context, next: () => Promise<void>): Promise<void> {
      const incoming = new FetchRequest(context.req.raw, context.env);
      const opened = openVisit(gate, incoming);
      const visit = visits.set(context, isPending(opened) ? await opened : opened);
      let response: Response;
      try {
        await pass(visit, context, next);
        // Hono has already caught the handler's error.
        if (context.error instanceof SessionRefusal) {
          context.res?.headers.delete("content-length");
          context.res = await onRefusal(context.error, incoming.native);
        }
        response = incoming.deliver(visit, context.res ?? Response.error());
      } catch (error) {
        response = incoming.deliver(visit, await responseFor(error, incoming, visit));
      }
      // Clear `res` first, or Hono would copy the previous response's headers over the new ones.
      context.res = undefined;
      context.res = response;
    }
    return (context, next) => {
      const visit = visits.get(context);
      return visit === undefined ? open(context, next) : pass(visit, context, next);
    };
  }

  const wrap: FetchSessions["wrap"] =
    (handler) =>
    async (request, ...rest) => {
      const incoming = new FetchRequest(request, rest[0]);
      const visit = await openVisit(gate, incoming);
      const { refusal, coatcheck } = visit;
      try {
        const answer = refusal
          ? onRefusal(refusal, request)
          : runHandler(coatcheck, handler, request, coatcheck, ...rest);
        return incoming.deliver(visit, await answer);
      } catch (error) {
        return incoming.deliver(visit, await responseFor(error, incoming, visit));
      }
    };

  return Object.assign(guard(), {
    require: (rule?: Rule) => guard(readRule(rule)),
    wrap,
    forNext: (next: NextHeaders) => forNext(gate, next),
  });
}

function defaultResponse(refusal: SessionRefusal): Response {
  return refusal.getResponse();
}

function forNext(gate: GateContext<Request>, next: NextHeaders): NextSessions {
  // A component cannot set cookies, so a token from these options would never reach the browser.
  // eslint-disable-next-line @typescript-eslint/no-unused-vars -- They are named to omit them
  const { rotation, imported, guardLogin, ...reading } = gate.options;
  const reader = createGate(gate.sessions, reading);
  return nextSessions(next, (request) =>
    openVisit(request.method === "GET" ? reader : gate, request),
  );
}

/**
 * Handles the first step of an identity provider's `form_post` callback. For a cross-origin form,
 * it returns a page that posts the same form again from your own origin, so that the browser sends
 * its cookies. For other requests, it returns `undefined` and leaves the body unread.
 *
 * Call it before the session middleware, and only on the callback's route: any site can make a
 * browser post to that route, so the handler must check the provider's `state`.
 */
export async function relayFormPost(request: Request): Promise<Response | undefined> {
  if (!needsRelay({ method: request.method, header: headerReader(request) })) return undefined;
  const { body, ...init } = await relayResponse(
    (request.body as ReadableStream<Uint8Array> | null) ?? [],
  );
  return new Response(body, init);
}

/**
 * Classifies the response's cookies. Only a new token must reach the browser: a later response can
 * clear a cookie or set the CSRF cookie, and the version cookie is a hint that counts as no change.
 */
function cookieChangeOf(visit: Visit): "token" | "other" | "none" {
  const { cookies } = SessionActions.stateOf(visit.coatcheck).context;
  const headers = new Headers();
  visit.writeHeaders(headers);
  const values = headers.getSetCookie();
  const [session, hint] = [`${cookies.nameOf()}=`, `${cookies.nameOf("version")}=`];
  if (values.some((value) => value.startsWith(session) && value !== cookies.clear()))
    return "token";
  return values.some((value) => !value.startsWith(hint)) ? "other" : "none";
}

function logAndFail(error: unknown): Response {
  // eslint-disable-next-line no-console -- The framework would have, had the error reached it
  console.error(error);
  return new Response("Internal Server Error", { status: 500 });
}
