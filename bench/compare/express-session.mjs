import { RedisStore } from "connect-redis";
import express from "express";
import session from "express-session";
import { createClient } from "redis";

import { serve, storeUrl, variant, work } from "./serve.mjs";

/*
 * express-session with connect-redis, set up as in "Full setup" in the README of connect-redis.
 * Login and logout are the "User login" example in the README of express-session.
 */

const client = createClient({ url: storeUrl });
client.on("error", (error) => console.error(error.message));
await client.connect();

const app = express();
app.use(
  session({
    store: new RedisStore({ client }),
    resave: false,
    saveUninitialized: false,
    secret: "keyboard cat",
  }),
);

app.post("/login", (request, response, next) => {
  request.session.regenerate((error) => {
    if (error) return next(error);
    request.session.user = "ada";
    request.session.save((failure) => (failure ? next(failure) : response.sendStatus(204)));
  });
});

app.get("/me", (request, response) => {
  response.sendStatus(request.session.user ? 200 : 401);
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

serve(app);
