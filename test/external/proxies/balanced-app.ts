// One process of an application with the Express adapter, and with the express-session replacement
// under another cookie name. Every response names the process.

import { randomUUID } from "node:crypto";
import type { AddressInfo } from "node:net";

import { createSessionClient } from "@coatcheck/client";
import { coatcheck } from "@coatcheck/client/express";
import { session } from "@coatcheck/client/express-session";
import express, { type RequestHandler } from "express";
import { Server } from "socket.io";

const sessions = createSessionClient({
  target: process.argv[2] ?? "",
  credentials: "plaintext",
  tenantId: "acme",
  clientName: "shop",
  deadlineMs: 30_000,
});

const app = express();
app.use((_request, response, next) => {
  response.set("x-process", String(process.pid));
  next();
});
mount("/adapter", coatcheck(sessions));
mount(
  "/replacement",
  session(sessions, { subject: "passport", name: "my.shop-sid", saveUninitialized: false }),
);

function mount(path: string, middleware: RequestHandler): void {
  app.use(path, middleware);
  app.post(`${path}/login`, async (request, response) => {
    if (path === "/adapter") await request.coatcheck.login({ subject: randomUUID() });
    else Object.assign(request.session, { passport: { user: randomUUID() } });
    response.end();
  });
  app.post(`${path}/change`, async (request, response) => {
    if (path === "/adapter") await request.coatcheck.update({ set: { cart: "1" } });
    else Object.assign(request.session, { cart: 1 });
    response.end();
  });
  app.post(`${path}/rotate`, async (request, response) => {
    await request.coatcheck.rotate({ trigger: "privilege-change" });
    response.end();
  });
  app.get(`${path}/me`, ({ coatcheck: { validation } }, response) => {
    response.send(validation.kind === "valid" ? validation.source : "no session");
  });
}

await sessions.ready();
const server = app.listen(0, "127.0.0.1", () => {
  process.stdout.write(`listens on ${(server.address() as AddressInfo).port}\n`);
});
new Server().attach(server);
