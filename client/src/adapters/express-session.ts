import type { IncomingMessage, ServerResponse } from "node:http";

import type { Request } from "express";
import onHeaders from "on-headers";

import { endOfTurn } from "../base/end-of-turn.ts";
import { explainOutage } from "../express-session/failures.ts";
import { HeldResponse } from "../express-session/held-response.ts";
import { readSessionOptions, type SessionOptions } from "../express-session/options.ts";
import { type LoadedRequest, SessionLoader } from "../express-session/session-loader.ts";
import { unavailableSession } from "../express-session/session-object.ts";
import { directoryOf, storeFor, storeOfTenant } from "../express-session/session-store.ts";
import { SessionTracker } from "../express-session/session-tracker.ts";
import type { SessionClient } from "../session-client.ts";
import { runBodyEventsInHandler } from "../web/body-events.ts";
import {
  isHttpResponse,
  missingResponse,
  NodeHeaders,
  writeHeadersInTime,
} from "../web/node-http.ts";
import { followConnection, followEventStream } from "../web/node-streams.ts";
import { runHandler } from "../web/session-actions.ts";

export type {
  LoginDetails,
  OldStore,
  SessionCookieOptions,
  SessionOptions,
  SessionStoreOptions,
} from "../express-session/options.ts";
export type { SessionValues } from "../express-session/session-data.ts";
export { SessionStore, type StoreCallback } from "../express-session/session-store.ts";
// This also declares the type of `request.coatcheck`.
export { relayFormPost, SessionRefusal } from "./express.ts";

/** The middleware that sets a request's `session`, `sessionID`, `sessionStore` and `coatcheck`. */
export type SessionMiddleware = (
  request: IncomingMessage,
  response: ServerResponse,
  next: (error?: unknown) => void,
) => void;

/**
 * Creates a replacement for the middleware of express-session. It throws an `InvalidArgumentError`
 * for a missing `subject` or an unknown or invalid option, and emits a process warning for an option
 * that has no effect. The service needs the roles `validator`, `issuer` and `revoker`.
 */
export function session(sessions: SessionClient, given: SessionOptions): SessionMiddleware {
  const options = readSessionOptions(given);
  const store = storeFor(sessions, options);
  const loader = new SessionLoader(sessions, options, directoryOf(store));

  function attach(loaded: LoadedRequest, response: ServerResponse, onError: Next): void {
    const { visit, state } = loaded;
    const request: Request & { sessionStore: unknown } = state.request.native as never;
    request.coatcheck = visit.coatcheck;
    request.sessionStore = options.tenantId ? storeOfTenant(store, state.sessions) : store;
    const tracker = new SessionTracker(loaded, response);
    followConnection(visit, request, response);
    if (!isHttpResponse(response)) {
      // A WebSocket handshake has no response to hold, so its handlers must call `save`.
      writeHeadersInTime(visit, response);
      return;
    }
    onHeaders(response, () => {
      const headers = new ExpiringHeaders(response, tracker.finishCookie());
      visit.writeHeaders(headers);
      headers.repeat(state.context.cookies.nameOf());
      followEventStream(visit, response);
    });
    runBodyEventsInHandler(visit.coatcheck, request);
    HeldResponse.install(response, tracker, onError);
  }

  async function pass(request: Request, response: ServerResponse, next: Next): Promise<void> {
    function fail(error: unknown): void {
      explainOutage(error, sessions, directoryOf(store).reporter);
      next(error);
    }
    try {
      await endOfTurn();
      attach(await loader.load(request, response), response, fail);
    } catch (error) {
      if (!reachesErrorHandler(request, next)) {
        Reflect.set(request, "session", unavailableSession(error));
        Reflect.set(request, "sessionStore", store);
      }
      // Express 4 ignores a promise that a middleware returns, so pass errors to `next`.
      fail(error);
      return;
    }
    runHandler(request.coatcheck, next);
  }

  return (request, response, next) => {
    // Socket.IO's `io.use` passes only a socket and a callback.
    if (typeof response === "function") throw missingResponse(response);
    if ((request as { session?: object | null }).session) next();
    else pass(request as Request, response, next).catch(next);
  };
}

type Next = Parameters<SessionMiddleware>[2];

/**
 * True if Express skips the handlers after an error. Other callers, such as the usual WebSocket
 * set-up, may ignore the error and read the session, which would end the process if it were missing.
 */
function reachesErrorHandler(request: object, next: Next): boolean {
  return "app" in request && next.length > 0;
}

/** Gives each `Set-Cookie` value the session's expiry, unless it has a lifetime of its own. */
class ExpiringHeaders extends NodeHeaders {
  readonly #expires: Date | null;
  readonly #cookies: string[] = [];

  constructor(response: ServerResponse, expires: Date | null) {
    super(response);
    this.#expires = expires;
  }

  override append(name: string, cookie: string): void {
    const expires = cookie.includes("; Max-Age=") ? null : this.#expires;
    const value = expires === null ? cookie : `${cookie}; Expires=${expires.toUTCString()}`;
    this.#cookies.push(value);
    super.append(name, value);
  }

  /** Repeats the token's cookie, because some clients keep only the first cookie, and some the last. */
  repeat(tokenName: string): void {
    const [first = "", ...others] = this.#cookies;
    if (others.length > 0 && first.startsWith(`${tokenName}=`)) super.append("set-cookie", first);
  }
}
