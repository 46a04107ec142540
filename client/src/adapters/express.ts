import type { NextFunction, Request, Response } from "express";

import { andThen, attempt, type Awaitable } from "../base/awaitable.ts";
import type { SessionClient } from "../session-client.ts";
import { runBodyEventsInHandler } from "../web/body-events.ts";
import { type GateOptions, readRule, type Rule } from "../web/gate-options.ts";
import { describeRoutedRequest, refuseRequest, writeHeadersInTime } from "../web/node-http.ts";
import { followConnection } from "../web/node-streams.ts";
import { SessionRefusal } from "../web/refusal.ts";
import type { RequestSession } from "../web/request-session.ts";
import { RequestSlot } from "../web/request-slot.ts";
import { runHandler } from "../web/session-actions.ts";
import { createGate, openVisit, refusalOf, type Visit } from "../web/session-gate.ts";

export { relayFormPost } from "../web/node-http.ts";
export * from "./common.ts";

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
  sessions: SessionClient,
  { onRefusal, ...options }: ExpressOptions = {},
): ExpressSessions {
  const gate = createGate(sessions, options);
  const visits = new RequestSlot<Visit>();

  function open(request: Request, response: Response): Awaitable<Visit> {
    return andThen(openVisit(gate, describeRoutedRequest(request, request, response)), (visit) => {
      writeHeadersInTime(visit, response);
      followConnection(visit, request, response);
      runBodyEventsInHandler(visit.coatcheck, request);
      return visits.set(request, visit);
    });
  }

  async function refuse(refusal: SessionRefusal, request: Request, response: Response) {
    if (onRefusal === undefined || !Reflect.has(response, "status"))
      refuseRequest(refusal, request, response);
    else await onRefusal(refusal, request, response.status(refusal.status).set(refusal.headers));
  }

  function guard(rule?: Rule): Middleware {
    function pass(request: Request, response: Response, next: NextFunction): Awaitable<void> {
      const checked = andThen(visits.get(request) ?? open(request, response), (visit) => {
        request.coatcheck = visit.coatcheck;
        return refusalOf(visit, rule);
      });
      return andThen(checked, (refusal) => {
        if (refusal !== undefined) return refuse(refusal, request, response);
        runHandler(request.coatcheck, next as () => void);
        return undefined;
      });
    }
    // Express 4 ignores a promise that a middleware returns, so pass errors to `next`.
    return (request, response, next) => {
      attempt(() => pass(request as Request, response, next), next);
    };
  }

  // eslint-disable-next-line max-params -- Express knows an error middleware by its four parameters
  function refusals(error: unknown, request: Request, response: Response, next: NextFunction) {
    if (!(error instanceof SessionRefusal) || response.headersSent) next(error);
    else refuse(error, request, response).catch(next);
  }

  return Object.assign(guard(), { require: (rule?: Rule) => guard(readRule(rule)), refusals });
}
