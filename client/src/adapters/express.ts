import type { NextFunction, Request, Response } from "express";

import type { SessionClient } from "../session-client.js";
import { type GateOptions, readRule, type Rule } from "../web/gate-options.js";
import { describeRequest, sendRefusal, writeHeadersInTime } from "../web/node-http.js";
import { SessionRefusal } from "../web/refusal.js";
import type { RequestSession } from "../web/request-session.js";
import { refusalOf, SessionGate, type Visit } from "../web/session-gate.js";

export * from "./common.js";

declare global {
  // eslint-disable-next-line @typescript-eslint/no-namespace -- Express's own place for additions
  namespace Express {
    interface Request {
      /** The session of the request, behind the middleware. */
      coatcheck: RequestSession;
    }
  }
}

/** The options of the adapter for Express. */
export interface ExpressOptions extends GateOptions<Request> {
  /** Answers a refusal, such as with a redirect to the login where its status is 401. @default JSON */
  readonly onRefusal?: (refusal: SessionRefusal, request: Request, response: Response) => unknown;
}

/** A middleware that leaves the types of a route's parameters as they are. */
type Middleware = <Params>(
  request: Request<Params>,
  response: Response,
  next: NextFunction,
) => void;

/** The middleware that sets `request.coatcheck`. A parser of forms comes before it. */
export interface ExpressSessions extends Middleware {
  /** Makes a middleware that lets only users pass whose session meets the rule. */
  require(rule?: Rule): Middleware;
  /** The error middleware that answers refusals which handlers throw. It comes after the routes. */
  readonly refusals: (...given: [error: unknown, Request, Response, NextFunction]) => void;
}

/** Makes the middleware for Express 4 and 5. Throws `InvalidArgumentError` for a wrong option. */
export function coatcheck(
  sessions: SessionClient,
  { onRefusal, ...options }: ExpressOptions = {},
): ExpressSessions {
  const gate = new SessionGate(sessions, options);
  const visits = new WeakMap<Request, Visit>();

  async function open(request: Request, response: Response): Promise<Visit> {
    const visit = await gate.open({
      ...describeRequest(request, response),
      native: request,
      ipAddress: request.ip,
      form: (): unknown => request.body,
    });
    visits.set(request, visit);
    writeHeadersInTime(visit, response);
    return visit;
  }

  async function refuse(refusal: SessionRefusal, request: Request, response: Response) {
    if (onRefusal === undefined) sendRefusal(refusal, response);
    else await onRefusal(refusal, request, response.status(refusal.status).set(refusal.headers));
  }

  function guard(rule?: Rule): Middleware {
    async function pass(request: Request, response: Response, next: NextFunction) {
      const visit = visits.get(request) ?? (await open(request, response));
      request.coatcheck = visit.coatcheck;
      const refusal = await refusalOf(visit, rule);
      if (refusal === undefined) next();
      else await refuse(refusal, request, response);
    }
    // Express 4 does not look at the promise of a middleware.
    return (request, response, next) => {
      pass(request as Request, response, next).catch(next);
    };
  }

  // eslint-disable-next-line max-params -- Express knows an error middleware by its four parameters
  function refusals(error: unknown, request: Request, response: Response, next: NextFunction) {
    if (!(error instanceof SessionRefusal) || response.headersSent) next(error);
    else refuse(error, request, response).catch(next);
  }

  return Object.assign(guard(), { require: (rule?: Rule) => guard(readRule(rule)), refusals });
}
