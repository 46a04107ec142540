import { inspect } from "node:util";

import { SessionAuthorityError, type SessionClient } from "@coatcheck/client";
import { coatcheck, type SessionRefusal } from "@coatcheck/client/express";
import express, { type Express, type NextFunction, type Request, type Response } from "express";

import { accountRoutes } from "./account.ts";
import { cartRoutes } from "./cart.ts";
import { deviceRoutes } from "./devices.ts";
import { feed } from "./feed.ts";
import { ownPage, Problem } from "./http.ts";
import { problemPage } from "./layout.ts";
import { loginPage, loginRoutes } from "./login.ts";
import { confirmPage, paymentRoutes } from "./payment.ts";
import { type QueueReminder, reminderRoutes } from "./reminder.ts";
import type { Users } from "./users.ts";

const HEADERS = {
  "content-security-policy":
    "default-src 'self'; base-uri 'none'; form-action 'self'; frame-ancestors 'none'",
  "referrer-policy": "same-origin",
  "x-content-type-options": "nosniff",
};

interface ShopOptions {
  readonly users: Users;
  readonly csrfSecret: string;
  readonly queueReminder: QueueReminder;
}

/**
 * Creates one instance of the shop. All instances must share the user database and the CSRF secret.
 */
export function createShop(sessions: SessionClient, options: ShopOptions): Express {
  const { users, csrfSecret, queueReminder } = options;
  const auth = coatcheck(sessions, {
    csrf: { secrets: [csrfSecret] },
    onRefusal,
  });

  const app = express().disable("x-powered-by");
  app.use((_req, res, next) => {
    res.set(HEADERS);
    next();
  });
  // Serve static files before `auth`, so that the error page still has its styles during an outage.
  app.use(express.static(`${import.meta.dirname}/public`));
  app.use(express.urlencoded({ limit: "4kb" }));
  app.use(auth);

  app.use(loginRoutes(users));
  app.use(cartRoutes(sessions));
  app.use(reminderRoutes(queueReminder));
  app.use(paymentRoutes(sessions, users));
  app.use(deviceRoutes(sessions));
  app.use(accountRoutes(sessions, users));
  app.get("/me", auth.require(), (req, res) => res.json(req.coatcheck.session?.subject));
  app.get("/feed", auth.require(), feed);

  app.use(() => {
    throw new Problem(404, "This page does not exist.");
  });
  app.use(auth.refusals);
  app.use(onError);
  return app;
}

/** Renders a refused request, whose status is already set. Only a 401 shows the login form. */
function onRefusal(refusal: SessionRefusal, req: Request, res: Response): void {
  const { status, code, message } = refusal;
  const needsStepUp = code === "insufficient-aal" || code === "authentication-too-old";
  if (req.accepts("html") === false) res.json(refusal);
  else if (status === 401) res.send(loginPage(req, req.path, message));
  else if (needsStepUp) res.send(confirmPage(req));
  else res.send(problemPage(status, message, ownPage(req.path)));
}

// eslint-disable-next-line max-params -- Express recognizes error middleware by its four parameters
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
  // Methods of `sessions` throw this error. Methods of `req.coatcheck` throw refusals, which
  // `auth.refusals` handles.
  if (error instanceof SessionAuthorityError) {
    if (error.reason === "invalid-field") return unreadable;
    return new Problem(503, "The shop is temporarily unavailable. Please try again.");
  }
  // Express sets `status` on its own errors, for example if a form is too large.
  if (error instanceof Error && "status" in error && Number(error.status) < 500) return unreadable;
  return new Problem(500, "Something went wrong on our side.");
}
