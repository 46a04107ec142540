import { RedisStore } from "connect-redis";
import express from "express";
import { createClient } from "redis";

import { serve, storeUrl } from "./serve.mjs";

/* The floor for a moved session: a page that only reads and touches express-session's record. */

const client = createClient({ url: storeUrl });
await client.connect();
const store = new RedisStore({ client });

const app = express();
app.get("/me", async (request, response) => {
  const id = /s%3A([^.]+)/.exec(request.headers.cookie ?? "")?.[1] ?? "";
  const record = await store.get(id);
  if (record) await store.touch(id, record);
  response.sendStatus(record ? 200 : 401);
});

serve(app);
