import { RedisStore } from "connect-redis";
import express from "express";
import session from "express-session";
import { createClient } from "redis";

import { serve, storeUrl } from "./serve.mjs";
import { addRoutes } from "./session-routes.mjs";

/* express-session with connect-redis, set up as in "Full setup" in the README of connect-redis. */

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

addRoutes(app);
serve(app);
