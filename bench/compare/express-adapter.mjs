import { randomUUID } from "node:crypto";

import { coatcheck } from "@coatcheck/client/express";
import express from "express";

import { sessions } from "./sdk.mjs";
import { serve } from "./serve.mjs";

/* Coatcheck's Express adapter with default options and a guarded page, as in docs/sdk/web.md. */

const auth = coatcheck(sessions);

const app = express();
app.use(auth);

app.post("/login", async (request, response) => {
  await request.coatcheck.login({ subject: randomUUID() });
  response.sendStatus(204);
});

app.get("/me", auth.require(), (_request, response) => {
  response.sendStatus(200);
});

await sessions.ready();
serve(app);
