import { parseSetCookie } from "cookie";

import type { Awaitable } from "../base/awaitable.ts";
import { FetchRequest } from "./fetch-request.ts";
import type { RequestSession } from "./request-session.ts";
import { runHandler } from "./session-actions.ts";
import type { Visit } from "./session-gate.ts";

/** The functions of `next/headers`. */
export interface NextHeaders {
  /** Returns the current request's headers. */
  readonly headers: () => Awaitable<Iterable<[string, string]>>;
  /** Returns the current request's cookies. */
  readonly cookies: () => Awaitable<{
    getAll(): { name: string; value?: string }[];
    set(name: string, value: string, attributes: object): unknown;
  }>;
}

/** The parts of a request that `next/headers` does not provide. */
export interface NextCall {
  /** The path in the URL that callbacks such as `guardLogin` receive. Defaults to `/`. */
  readonly path?: string;
  /** The CSRF token that the browser passed to an action. It is needed with `csrf.secrets`. */
  readonly csrfToken?: unknown;
}

/** Sessions for Next.js. Both functions reject with the `SessionRefusal` of a refused request. */
export interface NextSessions {
  /** Returns the session in a server component. It cannot set cookies, so it issues no token. */
  readonly readSession: (call?: Pick<NextCall, "path">) => Promise<RequestSession>;
  /** Runs the body of a server action, and then sets the cookies, even if the body throws. */
  readonly withSession: <Result>(
    body: (coatcheck: RequestSession) => Awaitable<Result>,
    call?: NextCall,
  ) => Promise<Result>;
}

/** `open` receives a GET request for a component, and a POST request for an action. */
export function nextSessions(
  next: NextHeaders,
  open: (request: FetchRequest) => Awaitable<Visit>,
): NextSessions {
  function runAs(method: "GET" | "POST"): NextSessions["withSession"] {
    return async (body, call = {}) => {
      const jar = await next.cookies();
      const request = new FetchRequest(await requestOf(next, method, call));
      const visit = await open(request);
      try {
        if (visit.refusal !== undefined) throw visit.refusal;
        return await runHandler(visit.coatcheck, body, visit.coatcheck);
      } finally {
        // From here on, the session's methods refuse to issue a token.
        const response = new Headers();
        visit.writeHeaders(response);
        request.end();
        // Next.js sends only the last cookie of a name, and the first has the likeliest scope.
        for (const line of method === "POST" ? response.getSetCookie().reverse() : []) {
          const { name, value = "", ...attributes } = parseSetCookie(line);
          jar.set(name, value, attributes);
        }
      }
    };
  }
  return { readSession: (call) => runAs("GET")((read) => read, call), withSession: runAs("POST") };
}

async function requestOf(next: NextHeaders, method: string, call: NextCall): Promise<Request> {
  const headers = new Headers([...(await next.headers())]);
  // After an action has set a cookie, the Cookie header still has the old value.
  const cookies = (await next.cookies()).getAll();
  const pairs = cookies.map(({ name, value = "" }) => `${name}=${encodeURIComponent(value)}`);
  headers.set("cookie", pairs.join("; "));
  const { path = "/", csrfToken } = call;
  if (typeof csrfToken === "string" && /^[\w.-]+$/.test(csrfToken))
    headers.set("x-csrf-token", csrfToken);
  const scheme = headers.get("x-forwarded-proto") === "https" ? "https" : "http";
  const url = new URL(path, `${scheme}://localhost`);
  url.host = headers.get("host") ?? "";
  return new Request(url, { method, headers });
}
