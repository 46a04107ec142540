import type { Added } from "../base/added.js";
import type { ClientLike } from "../session-client.js";
import {
  approximateResponse,
  copyResponse,
  headerReader,
  peekForm,
  thrownResponse,
} from "../web/fetch-messages.js";
import { needsRelay, relayResponse } from "../web/form-post.js";
import { type GateOptions, readRule, type Rule } from "../web/gate-options.js";
import { type NextHeaders, type NextSessions, nextSessions } from "../web/next-sessions.js";
import { nodeAddressOf, onNodeEnd } from "../web/node-http.js";
import { SessionRefusal } from "../web/refusal.js";
import type { RequestSession } from "../web/request-session.js";
import { SessionActions } from "../web/session-actions.js";
import { refusalOf, SessionGate, type Visit } from "../web/session-gate.js";

export type { NextCall, NextHeaders, NextSessions } from "../web/next-sessions.js";
export * from "./common.js";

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

interface NextSupport {
  /** Applies this adapter's options to Next.js's server components and server actions. */
  readonly forNext: (next: NextHeaders) => NextSessions;
}

/**
 * The Hono middleware that sets the `coatcheck` variable. Use its `wrap` method for other
 * frameworks that are based on the Fetch API.
 */
export interface FetchSessions extends Middleware, Added<NextSupport> {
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
}

/**
 * Creates the adapter for Hono and the Fetch API. Throws an `InvalidArgumentError` for an unknown
 * or invalid option.
 */
export function coatcheck(sessions: ClientLike, given: FetchOptions = {}): FetchSessions {
  const {
    onRefusal = (refusal: SessionRefusal) => refusal.getResponse(),
    onError,
    ...options
  } = given;
  const gate = new SessionGate(sessions, options);
  const visits = new WeakMap<Context, Visit>();

  async function serve(
    request: Request,
    env: unknown,
    response: (visit: Visit) => Answer,
  ): Promise<Response> {
    const { visit, deliver, end } = await open(gate, request, env);
    try {
      return deliver(await response(visit));
    } catch (error) {
      end();
      if (error instanceof SessionRefusal) return deliver(await onRefusal(error, request));
      const change = cookieChangeOf(visit);
      if (change === "none") throw error;
      if (onError !== undefined) return deliver(await onError(error, request));
      const exact = thrownResponse(error);
      if (exact === undefined && change !== "token") throw error;
      return deliver(exact ?? approximateResponse(error) ?? logAndFail(error));
    }
  }

  function guard(rule?: Rule): Middleware {
    return async (context, next) => {
      const request = context.req.raw;
      const existing = visits.get(context);
      async function result(visit: Visit): Promise<Response> {
        visits.set(context, visit);
        context.set("coatcheck", visit.coatcheck);
        const refusal = await refusalOf(visit, rule);
        if (refusal === undefined) await next();
        else context.res = await onRefusal(refusal, request);
        // Hono has already caught the handler's error. Only the outermost middleware responds to
        // it.
        if (existing === undefined && context.error instanceof SessionRefusal) {
          context.res?.headers.delete("content-length");
          context.res = await onRefusal(context.error, request);
        }
        return context.res ?? Response.error();
      }
      const response = await (existing === undefined
        ? serve(request, context.env, result)
        : result(existing));
      // Clear `res` first, or Hono would copy the previous response's headers over the new ones.
      context.res = undefined;
      context.res = response;
    };
  }

  const wrap: FetchSessions["wrap"] =
    (handler) =>
    async (request, ...rest) =>
      await serve(request, rest[0], ({ refusal, coatcheck }) =>
        refusal === undefined ? handler(request, coatcheck, ...rest) : onRefusal(refusal, request),
      );

  function forNext(next: NextHeaders): NextSessions {
    // A component cannot set cookies, so a token from these options would never reach the browser.
    // eslint-disable-next-line @typescript-eslint/no-unused-vars -- They are named to omit them
    const { rotation, imported, guardLogin, ...reading } = options;
    const reader = new SessionGate(sessions, reading);
    return nextSessions(next, (request) => open(request.method === "GET" ? reader : gate, request));
  }

  return Object.assign(guard(), { require: (rule?: Rule) => guard(readRule(rule)), wrap, forNext });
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
 * Checks a request with the gate. The request counts as ended when the response body has been sent.
 */
async function open(gate: SessionGate<Request>, request: Request, env?: unknown) {
  let listeners: (() => void)[] | undefined = [];
  function end(): void {
    for (const listener of listeners ?? []) listener();
    listeners = undefined;
  }
  const visit = await gate.open({
    native: request,
    method: request.method,
    ipAddress: nodeAddressOf(env),
    isEncrypted: request.url.startsWith("https:"),
    header: headerReader(request),
    form: async () => await peekForm(request),
    onEnd: (listener) => {
      if (listeners === undefined) listener();
      // The body of a pipelined response is never read or cancelled if its connection closes first.
      else if (listeners.push(listener) === 1) onNodeEnd(env, end);
    },
  });
  function deliver(response: Response): Response {
    // The response to a WebSocket handshake cannot be copied.
    if (response.status < 200) return response;
    // A WebSocket outlives Hono's placeholder response, so the end of that response ends nothing.
    const isUpgraded =
      request.headers.has("upgrade") && response.status === 200 && response.body === null;
    const mayFollow = visit.coatcheck.session !== undefined || listeners?.length !== 0;
    const copy = copyResponse(response, mayFollow && !isUpgraded ? end : undefined);
    // The body of a HEAD response may never be read, so end the request now.
    if (request.method === "HEAD") end();
    visit.writeHeaders(copy.headers);
    return copy;
  }
  return { visit, deliver, end };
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
