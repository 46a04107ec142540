import { once } from "node:events";
import type { Server } from "node:http";

import flash from "connect-flash";
import express, {
  type Express,
  type NextFunction,
  type Request,
  type RequestHandler,
  type Response,
} from "express";
import passports from "passport";
import { Strategy as LocalStrategy } from "passport-local";
import { onTestFinished } from "vitest";

declare module "express-session" {
  interface SessionData {
    cart: unknown;
    theme: unknown;
    userId: unknown;
  }
}

export type Routes = (app: Express, passport: InstanceType<typeof passports.Passport>) => void;

/**
 * An application that was written for express-session, with Passport and connect-flash. Only its
 * session middleware varies. User ids are numbers.
 */
export async function startApplication(
  sessionMiddleware: RequestHandler,
  addRoutes?: Routes,
): Promise<Server> {
  const passport = createPassport();
  const app = express().use(sessionMiddleware, flash(), passport.session() as RequestHandler);
  const options = { successRedirect: "/", failureRedirect: "/", failureFlash: true };
  const logIn = passport.authenticate("local", {
    ...options,
    keepSessionInfo: true,
  }) as RequestHandler;
  app.get("/login", logIn);
  app.get("/logout", (request, response, next) => {
    request.logout((error?: Error) => {
      if (error) next(error);
      else response.redirect("/");
    });
  });
  app.get("/set", (request, response) => {
    Object.assign(request.session, request.query);
    response.redirect("/");
  });
  app.get("/", (request, response) => {
    const { cart, theme } = request.session;
    const errors = "flash" in request.session ? request.flash("error") : [];
    response.json({ user: request.user, cart, theme, errors, id: request.sessionID });
  });
  addRoutes?.(app, passport);
  const server = app.use(showError).listen(0, "127.0.0.1");
  await once(server, "listening");
  onTestFinished(() => {
    server.close().closeAllConnections();
  });
  return server;
}

function createPassport(): Parameters<Routes>[1] {
  const passport = new passports.Passport();
  passport.serializeUser((user, done) => {
    done(null, (user as { id: number }).id);
  });
  passport.deserializeUser((id: number, done) => {
    done(null, { id });
  });
  return passport.use(
    new LocalStrategy((id, password, done) => {
      done(null, password === "right" && { id: Number(id) }, { message: "Wrong password" });
    }),
  );
}

// eslint-disable-next-line max-params -- Express knows an error middleware by its four parameters
function showError(error: Error, _request: Request, response: Response, next: NextFunction): void {
  if (response.headersSent) next(error);
  else response.status(Number(Reflect.get(error, "status") ?? 500)).send(`error: ${error.message}`);
}
