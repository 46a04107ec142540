import { randomUUID } from "node:crypto";

import { createSessionClient, SessionAuthorityError } from "@coatcheck/client";
import cookieParser from "cookie-parser";
import express from "express";

import { serve, storeUrl, variant, work } from "./serve.mjs";

/* Coatcheck, set up as in docs/sdk/web.md. Its store is an authority in front of the same Redis. */

const sessions = createSessionClient({
  target: new URL(storeUrl).host,
  credentials: "plaintext",
  tenantId: "acme",
  clientName: "shop",
  // Only speed benchmarks pass a variant, and a stall of the machine must not fail them.
  ...(variant !== "" && { deadlineMs: 30_000 }),
});

const STATUS = { valid: 200, invalid: 401, unavailable: 503 };

const app = express();
app.use(cookieParser());

app.post("/login", async (_request, response) => {
  const { token } = await sessions.create({ subject: randomUUID() });
  response.cookie("session", token.reveal(), { httpOnly: true }).sendStatus(204);
});

app.get("/me", async (request, response) => {
  const result = await sessions.validate(request.cookies.session);
  response.sendStatus(STATUS[result.kind]);
});

app.post("/slow", async (request, response) => {
  const result = await sessions.validate(request.cookies.session);
  if (result.kind !== "valid") return response.sendStatus(STATUS[result.kind]);
  await work(request);
  const { sessionId, attributes } = result.session;
  try {
    await sessions.update(sessionId, {
      set: { views: String(Number(attributes.get("views") ?? 0) + 1) },
    });
    response.sendStatus(200);
  } catch (error) {
    const hasEnded = error instanceof SessionAuthorityError && error.reason === "session-not-live";
    response.sendStatus(hasEnded ? 401 : 503);
  }
});

app.post("/logout", async (request, response) => {
  await sessions.revoke({ token: request.cookies.session }, { reason: "user-logout" });
  response.clearCookie("session").sendStatus(204);
});

if (variant !== "unconnected") await sessions.ready();
serve(app);
