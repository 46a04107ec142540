import { session, SessionStore } from "@coatcheck/client/express-session";
import { RedisStore } from "connect-redis";
import express from "express";
import { createClient } from "redis";

import { sessions } from "./sdk.mjs";
import { serve, storeUrl as oldStoreUrl } from "./serve.mjs";
import { addRoutes } from "./session-routes.mjs";

/* express-session.mjs after the change that docs/sdk/express-session.md describes. */

const client = createClient({ url: oldStoreUrl });
client.on("error", (error) => console.error(error.message));
await client.connect();

const app = express();
app.use(
  session(sessions, {
    store: new SessionStore(sessions, { oldStore: new RedisStore({ client }) }),
    resave: false,
    saveUninitialized: false,
    secret: "keyboard cat",
    subject: (values) => values.user,
    cookie: { secure: false },
  }),
);
addRoutes(app);

await sessions.ready();
serve(app);
