import type { IncomingMessage, ServerResponse } from "node:http";

import type { Request } from "express";

import { HeldResponse } from "../express-session/held-response.js";
import { readSessionOptions, type SessionOptions } from "../express-session/options.js";
import { SessionLoader } from "../express-session/session-loader.js";
import { unavailableSession } from "../express-session/session-object.js";
import { directoryOf, storeFor, storeOfTenant } from "../express-session/session-store.js";
import { SessionTracker } from "../express-session/session-tracker.js";
import type { SessionClient } from "../session-client.js";
import { isHttpResponse, useDictionaryMode, writeHeadersInTime } from "../web/node-http.js";
import type { ResponseHeaders } from "../web/session-gate.js";

export type {
  LoginDetails,
  OldStore,
  SessionCookieOptions,
  SessionOptions,
  SessionStoreOptions,
} from "../express-session/options.js";
export type { SessionValues } from "../express-session/session-data.js";
export { SessionStore, type StoreCallback } from "../express-session/session-store.js";
// This also declares the type of `request.coatcheck`.
export { relayFormPost, SessionRefusal } from "./express.js";

/** The middleware that sets a request's `session`, `sessionID`, `sessionStore` and `coatcheck`. */
export type SessionMiddleware = (
  request: IncomingMessage,
  response: ServerResponse,
  next: (error?: unknown) => void,
) => void;

/**
 * Creates a replacement for the middleware of express-session. It throws an `InvalidArgumentError`
 * for an unknown or invalid option, and emits a process warning for an option that has no effect.
 * The service needs the roles `validator`, `issuer` and `revoker`.
 */
export function session(sessions: SessionClient, given: SessionOptions = {}): SessionMiddleware {
  const options = readSessionOptions(given);
  const store = storeFor(sessions, options);
  const loader = new SessionLoader(sessions, options, directoryOf(store));

  async function attach(
    request: Request,
    response: ServerResponse,
    onError: (error: unknown) => void,
  ): Promise<void> {
    useDictionaryMode(request);
    useDictionaryMode(response);
    const loaded = await loader.load(request, response);
    const { visit, state } = loaded;
    request.coatcheck = visit.coatcheck;
    const sessionStore = options.tenantId ? storeOfTenant(store, state.sessions) : store;
    Reflect.set(request, "sessionStore", sessionStore);
    const tracker = new SessionTracker(loaded);
    if (!isHttpResponse(response)) {
      // A WebSocket handshake has no response to hold, so its handlers must call `save`.
      writeHeadersInTime(visit, response);
      return;
    }
    function writeHeaders(headers: ResponseHeaders): void {
      const expires = tracker.finishCookie();
      visit.writeHeaders({
        ...headers,
        append: (name, value) => headers.append(name, withExpiry(value, expires)),
      });
    }
    writeHeadersInTime({ ...visit, writeHeaders }, response);
    HeldResponse.install(response, { prepare: () => tracker.prepare(), onError });
  }

  return (request, response, next) => {
    if ((request as { session?: object | null }).session) next();
    // Express 4 ignores a promise that a middleware returns, so pass errors to `next`.
    else
      attach(request as Request, response, next)
        .then(() => {
          next();
        })
        .catch((error: unknown) => {
          // express-socket.io-session ignores the error, and throws later if there is no session.
          if (!("socket" in (request as object)))
            Reflect.set(request, "session", unavailableSession(error));
          next(error);
        });
  };
}

/** Gives a `Set-Cookie` value the session's expiry, unless it has a lifetime of its own. */
function withExpiry(cookie: string, expires: Date | null): string {
  if (expires === null || cookie.includes("; Max-Age=")) return cookie;
  return `${cookie}; Expires=${expires.toUTCString()}`;
}
