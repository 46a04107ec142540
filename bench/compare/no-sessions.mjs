import express from "express";

import { serve } from "./serve.mjs";

/* The baseline: the same routes without any session handling. */

const app = express();

app.post("/login", (_request, response) => {
  response.sendStatus(204);
});

app.get("/me", (_request, response) => {
  response.sendStatus(200);
});

serve(app);
