import { randomUUID } from "node:crypto";

import { variant, work } from "./serve.mjs";

/*
 * The handlers for express-session and for its replacement. Login and logout are the "User login"
 * example in the README of express-session.
 */

/** With `user`, these make a session of 20 keys: strings, numbers and nested objects. */
const MORE_KEYS = Object.fromEntries(
  Array.from({ length: 19 }, (_none, index) => [
    `key${index}`,
    [`value of key ${index}`, index, { id: index, tags: ["a", "b"], at: { x: 1 } }][index % 3],
  ]),
);

export function addRoutes(app) {
  app.post("/login", (request, response, next) => {
    request.session.regenerate((error) => {
      if (error) return next(error);
      request.session.user = randomUUID();
      if (request.query.keys) Object.assign(request.session, structuredClone(MORE_KEYS));
      request.session.save((failure) => (failure ? next(failure) : response.sendStatus(204)));
    });
  });

  app.get("/me", (request, response) => {
    response.sendStatus(request.session.user ? 200 : 401);
  });

  app.post("/view", (request, response) => {
    if (!request.session.user) return response.sendStatus(401);
    request.session.views = (request.session.views ?? 0) + 1;
    response.sendStatus(200);
  });

  app.get("/views", (request, response) => {
    response.json(request.session.views ?? 0);
  });

  app.post("/slow", async (request, response) => {
    if (!request.session.user) return response.sendStatus(401);
    await work(request);
    if (variant !== "reads-only") request.session.views = (request.session.views ?? 0) + 1;
    response.sendStatus(200);
  });

  app.post("/logout", (request, response, next) => {
    request.session.user = null;
    request.session.save((error) => {
      if (error) return next(error);
      request.session.regenerate((failure) => (failure ? next(failure) : response.sendStatus(204)));
    });
  });
}
