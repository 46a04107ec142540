import type { NextFunction, Request, Response } from "express";

import type { ClientLike } from "../session-client.js";
import { type GateOptions, readRule, type Rule } from "../web/gate-options.js";
import {
  describeExpressRequest,
  refuseRequest,
  useDictionaryMode,
  writeHeadersInTime,
} from "../web/node-http.js";
import { SessionRefusal } from "../web/refusal.js";
import type { RequestSession } from "../web/request-session.js";
import { isKnownToPass, refusalOf, SessionGate, type Visit } from "../web/session-gate.js";

export { relayFormPost } from "../web/node-http.js";
export * from "./common.js";

declare global {
  // eslint-disable-next-line @typescript-eslint/no-namespace -- Express's own place for additions
  namespace Express {
    interface Request {
      /** The request's session. The Coatcheck middleware sets it. */
      coatcheck: RequestSession;
    }
  }
}

/** The options of the Express adapter. */
export interface ExpressOptions extends GateOptions<Request> {
  /**
   * Sends the response for a refused request, such as a redirect to the login page on 401. By
   * default, the adapter sends a JSON body with `code` and `message`.
   */
  readonly onRefusal?: (refusal: SessionRefusal, request: Request, response: Response) => unknown;
}

/** A request with its visit, and itself as the owner, which keeps a copy from inheriting the visit. */
type Marked = Request & Partial<Record<symbol, Visit | Request>>;

/** An Express middleware that preserves the types of a route's parameters. */
type Middleware = <Params>(
  request: Request<Params>,
  response: Response,
  next: NextFunction,
) => void;

/** The Express middleware that sets `request.coatcheck`. Register body parsers before it. */
export interface ExpressSessions extends Middleware {
  /**
   * Returns a middleware that refuses requests whose session does not meet the rule. Without a
   * rule, it requires a logged-in user.
   */
  require(rule?: Rule): Middleware;
  /**
   * The error middleware that turns a `SessionRefusal` thrown by a handler into a response.
   * Register it after your routes.
   */
  readonly refusals: (...given: [error: unknown, Request, Response, NextFunction]) => void;
}

/**
 * Creates the middleware for Express 4 and 5. Throws an `InvalidArgumentError` for an unknown or
 * invalid option.
 */
export function coatcheck(
  sessions: ClientLike,
  { onRefusal, ...options }: ExpressOptions = {},
): ExpressSessions {
  const gate = new SessionGate(sessions, options);
  // Not a WeakMap: its values refer to their keys, which makes every garbage collection slower.
  const key = Symbol("coatcheck visit");
  const ownerKey = Symbol("coatcheck owner");

  async function open(request: Marked, response: Response): Promise<Visit> {
    useDictionaryMode(request, response);
    const visit = await gate.open(describeExpressRequest(request, response));
    request[key] = visit;
    request[ownerKey] = request;
    writeHeadersInTime(visit, response);
    return visit;
  }

  async function refuse(refusal: SessionRefusal, request: Request, response: Response) {
    if (onRefusal === undefined || !Reflect.has(response, "status"))
      refuseRequest(refusal, request, response);
    else await onRefusal(refusal, request, response.status(refusal.status).set(refusal.headers));
  }

  function guard(rule?: Rule): Middleware {
    async function pass(request: Marked, response: Response, next: NextFunction) {
      const visit =
        request[ownerKey] === request ? (request[key] as Visit) : await open(request, response);
      request.coatcheck = visit.coatcheck;
      const refusal = isKnownToPass(visit, rule) ? undefined : await refusalOf(visit, rule);
      if (refusal === undefined) next();
      else await refuse(refusal, request, response);
    }
    // Express 4 ignores a promise that a middleware returns, so pass errors to `next`.
    return (request, response, next) => {
      pass(request as Request as Marked, response, next).catch(next);
    };
  }

  // eslint-disable-next-line max-params -- Express knows an error middleware by its four parameters
  function refusals(error: unknown, request: Request, response: Response, next: NextFunction) {
    if (!(error instanceof SessionRefusal) || response.headersSent) next(error);
    else refuse(error, request, response).catch(next);
  }

  return Object.assign(guard(), { require: (rule?: Rule) => guard(readRule(rule)), refusals });
}
