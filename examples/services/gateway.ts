// The only program that browsers reach. It logs users in and out, and calls the services for them.

import { once } from "node:events";
import { createServer } from "node:https";
import { aborted } from "node:util";

import { coatcheck } from "@coatcheck/client/express";
import express from "express";

import { PROGRAMS } from "./programs.ts";
import { relay } from "./relay.ts";
import { announce, log, readTls, run } from "./runtime.ts";

await run("gateway", async (sessions, stopping) => {
  const auth = coatcheck(sessions, { logger: log });
  const app = express().use(express.urlencoded(), auth);

  app.post("/login", async (req, res) => {
    const { name, password } = (req.body ?? {}) as Record<string, unknown>;
    // A stand-in: compare a password hash from your database, and limit the rate of attempts.
    if (name !== "ada" || password !== "demo") {
      res.status(403).json({ code: "wrong-password" });
      return;
    }
    await req.coatcheck.login({ subject: name });
    res.json({ user: name });
  });
  app.post("/logout", async (req, res) => {
    await req.coatcheck.logout();
    res.json({ loggedOut: true });
  });
  app.get("/balance", auth.require(), relay("billing", "GetBalance"));
  app.get("/balance/live", auth.require(), relay("billing", "WatchBalance"));
  app.use(auth.refusals);

  const { cert, key } = readTls();
  const server = createServer({ cert, key }, app).listen(PROGRAMS.gateway.port, "127.0.0.1");
  await once(server, "listening");
  announce({ url: `https://localhost:${PROGRAMS.gateway.port}` });

  await aborted(stopping, server);
  await once(server.close(), "close");
});
