import { redisStorage } from "@better-auth/redis-storage";
import { betterAuth } from "better-auth";
import { memoryAdapter } from "better-auth/adapters/memory";
import { fromNodeHeaders } from "better-auth/node";
import { anonymous } from "better-auth/plugins";
import express from "express";
import { Redis } from "ioredis";

import { serve, storeUrl, variant, work } from "./serve.mjs";

/*
 * better-auth with Redis as its secondary storage, through its official package:
 * https://better-auth.com/docs/concepts/database#secondary-storage
 * The cookie cache is set as in https://better-auth.com/docs/concepts/session-management#cookie-cache
 *
 * Sessions are then only in Redis. The database holds the users, and no measured request
 * reads it, so it is in memory. Users log in without a password, which would only cost time.
 */

const redis = new Redis(storeUrl);
redis.on("error", (error) => console.error(error.message));

const auth = betterAuth({
  baseURL: "http://127.0.0.1",
  secret: "a secret that is long enough for better-auth",
  database: memoryAdapter({ user: [], session: [], account: [], verification: [] }),
  secondaryStorage: redisStorage({ client: redis }),
  plugins: [anonymous()],
  session: {
    additionalFields: { views: { type: "number", required: false } },
    ...(variant === "cookie-cache" && { cookieCache: { enabled: true, maxAge: 5 * 60 } }),
  },
  // All requests come from one address here.
  rateLimit: { enabled: false },
});

const app = express();

app.post("/login", async (request, response) => {
  const headers = fromNodeHeaders(request.headers);
  relay(await auth.api.signInAnonymous({ headers, asResponse: true }), response);
});

app.get("/me", async (request, response) => {
  const session = await auth.api.getSession({ headers: fromNodeHeaders(request.headers) });
  response.sendStatus(session === null ? 401 : 200);
});

app.post("/slow", async (request, response) => {
  const headers = fromNodeHeaders(request.headers);
  const found = await auth.api.getSession({ headers });
  if (found === null) return response.sendStatus(401);
  await work(request);
  const body = { views: (found.session.views ?? 0) + 1 };
  relay(await auth.api.updateSession({ headers, body, asResponse: true }), response);
});

app.post("/logout", async (request, response) => {
  const headers = fromNodeHeaders(request.headers);
  relay(await auth.api.signOut({ headers, asResponse: true }), response);
});

/** Forwards the status and cookies of better-auth's response. */
function relay(authResponse, response) {
  response.setHeader("set-cookie", authResponse.headers.getSetCookie());
  response.sendStatus(authResponse.status);
}

serve(app);
