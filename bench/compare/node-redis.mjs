import { randomBytes } from "node:crypto";

import cookieParser from "cookie-parser";
import express from "express";
import { createClient } from "redis";

import { serve, storeUrl, variant, work } from "./serve.mjs";

/*
 * Sessions in Redis behind the client-side cache of node-redis. The options of the cache are those
 * of https://github.com/redis/node-redis/blob/master/docs/client-side-caching.md
 *
 * The variants "ttl" and "pings" each follow one of Redis's recommendations for client caches:
 * a maximum TTL for every key, and pings that detect an unresponsive connection.
 * https://redis.io/docs/latest/develop/reference/client-side-caching/
 */

const SESSION_SECONDS = 3_600;

const client = createClient({
  url: storeUrl,
  clientSideCache: { ttl: variant === "ttl" ? 3_000 : 0, maxEntries: 0, evictPolicy: "LRU" },
  ...(variant === "pings" && {
    pingInterval: 1_000,
    // The default strategy does not reconnect after this timeout.
    socket: { socketTimeout: 3_000, reconnectStrategy: (retries) => Math.min(retries * 50, 2_000) },
  }),
});
client.on("error", (error) => console.error(error.message));
await client.connect();

/** Writes the session. With XX, only if it still exists. */
async function save(id, session, condition) {
  const expiration = { type: "EX", value: SESSION_SECONDS };
  await client.set(`session:${id}`, JSON.stringify(session), { expiration, condition });
}

async function find(request) {
  const text = await client.get(`session:${request.cookies.sid}`);
  return text === null ? undefined : JSON.parse(text);
}

const app = express();
app.use(cookieParser());

app.post("/login", async (_request, response) => {
  const id = randomBytes(32).toString("base64url");
  await save(id, { user: "ada", views: 0 });
  response.cookie("sid", id, { httpOnly: true }).sendStatus(204);
});

app.get("/me", async (request, response) => {
  response.sendStatus((await find(request)) === undefined ? 401 : 200);
});

app.post("/slow", async (request, response) => {
  const session = await find(request);
  if (session === undefined) return response.sendStatus(401);
  await work(request);
  session.views += 1;
  await save(request.cookies.sid, session, variant === "set-xx" ? "XX" : undefined);
  response.sendStatus(200);
});

app.post("/logout", async (request, response) => {
  await client.del(`session:${request.cookies.sid}`);
  response.clearCookie("sid").sendStatus(204);
});

serve(app);
