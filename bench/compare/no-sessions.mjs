import express from "express";

import { serve, variant } from "./serve.mjs";

/* The baseline: the same routes without any session handling. */

const app = express();

// The optimization of client/src/web/node-http.ts, which also speeds up Express itself.
if (variant === "dictionary-mode") {
  const scratch = Symbol("scratch");
  app.use((request, response, next) => {
    for (const object of [request, response]) {
      object[scratch] = true;
      Reflect.deleteProperty(object, scratch);
    }
    next();
  });
}

app.post("/login", (_request, response) => {
  response.sendStatus(204);
});

app.get("/me", (_request, response) => {
  response.sendStatus(200);
});

serve(app);
