import { inspect } from "node:util";

import { SessionAuthorityError, type SessionClient } from "@coatcheck/client";
import { coatcheck, type SessionRefusal } from "@coatcheck/client/express";
import express, { type Express, type NextFunction, type Request, type Response } from "express";

import { accountRoutes } from "./account.js";
import { cartRoutes } from "./cart.js";
import { deviceRoutes } from "./devices.js";
import { feed } from "./feed.js";
import { ownPage, Problem } from "./http.js";
import { problemPage } from "./layout.js";
import { loginPage, loginRoutes } from "./login.js";
import { confirmPage, paymentRoutes } from "./payment.js";
import type { Users } from "./users.js";

const HEADERS = {
  "content-security-policy":
    "default-src 'self'; base-uri 'none'; form-action 'self'; frame-ancestors 'none'",
  "referrer-policy": "same-origin",
  "x-content-type-options": "nosniff",
};

/** Makes one instance of the shop. All instances need the same users and the same secret. */
export function createShop(sessions: SessionClient, users: Users, csrfSecret: string): Express {
  const auth = coatcheck(sessions, { csrf: { secrets: [csrfSecret] }, onRefusal });

  const app = express().disable("x-powered-by");
  app.use((_req, res, next) => {
    res.set(HEADERS);
    next();
  });
  // Files come before `auth`, so that the page about an outage has its styles.
  app.use(express.static(`${import.meta.dirname}/public`));
  app.use(express.urlencoded({ limit: "4kb" }));
  app.use(auth);

  app.use(loginRoutes(users));
  app.use(cartRoutes(sessions));
  app.use(paymentRoutes(sessions, users));
  app.use(deviceRoutes(sessions));
  app.use(accountRoutes(sessions, users));
  app.get("/me", auth.require(), (req, res) => res.json(req.coatcheck.session?.subject));
  app.get("/feed", auth.require(), feed);

  app.use(() => {
    throw new Problem(404, "There is no such page.");
  });
  app.use(auth.refusals);
  app.use(onError);
  return app;
}

/** Shows a refusal, whose status is set already. Only a 401 leads to the login. */
function onRefusal(refusal: SessionRefusal, req: Request, res: Response): void {
  const { status, code, message } = refusal;
  const needsStepUp = code === "insufficient-aal" || code === "authentication-too-old";
  if (req.accepts("html") === false) res.json(refusal);
  else if (status === 401) res.send(loginPage(req, req.path, message));
  else if (needsStepUp) res.send(confirmPage(req));
  else res.send(problemPage(status, message, ownPage(req.path)));
}

// eslint-disable-next-line max-params -- Express knows an error middleware by its four parameters
function onError(error: unknown, req: Request, res: Response, next: NextFunction): void {
  if (res.headersSent) {
    next(error);
    return;
  }
  const { status, message } = toProblem(error);
  if (status >= 500) process.stderr.write(`${inspect(error)}\n`);
  res.status(status).send(problemPage(status, message, ownPage(req.path)));
}

function toProblem(error: unknown): Problem {
  if (error instanceof Problem) return error;
  const unreadable = new Problem(400, "The request could not be read.");
  // Calls of `sessions` fail with this error. Those of `req.coatcheck` throw refusals.
  if (error instanceof SessionAuthorityError) {
    if (error.reason === "invalid-field") return unreadable;
    return new Problem(503, "That cannot be done right now. Please try again.");
  }
  // Express gives a status to its own errors, such as that for a form that is too large.
  if (error instanceof Error && "status" in error && Number(error.status) < 500) return unreadable;
  return new Problem(500, "Something went wrong on our side.");
}
