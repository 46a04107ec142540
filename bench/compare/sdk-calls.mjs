import { randomUUID } from "node:crypto";

import express from "express";

import { sessions } from "./sdk.mjs";
import { serve } from "./serve.mjs";

/* The floor for the replacement's writes: the same calls of the SDK, without any adapter. */

const app = express();

app.post("/login", async (_request, response) => {
  const [subject, label] = [randomUUID(), randomUUID()];
  const attributes = { user: subject, id: label };
  const { token } = await sessions.create({
    subject,
    label,
    attributes,
    policy: "express-session",
  });
  response.set("set-cookie", token.reveal()).sendStatus(204);
});

app.use(async (request, response) => {
  const { kind, session } = await sessions.validate(request.headers.cookie);
  if (kind !== "valid") return response.sendStatus(401);
  const views = Number(session.attributes.get("views") ?? 0);
  if (request.method === "GET") return response.json(views);
  await sessions.update(session.sessionId, {
    set: { views: `${views + 1}` },
    invalidateCaches: true,
  });
  response.sendStatus(200);
});

await sessions.ready();
serve(app);
