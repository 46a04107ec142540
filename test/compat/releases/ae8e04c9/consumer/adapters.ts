import assert from "node:assert/strict";
import { once } from "node:events";
import { createServer, type RequestListener } from "node:http";
import type { AddressInfo } from "node:net";
import { promisify } from "node:util";

import type { SessionClient } from "@coatcheck/client";
import { createAssertionVerifier } from "@coatcheck/client/assertions";
import { CsrfTokens, readBearerToken } from "@coatcheck/client/cookies";
import { coatcheck as forExpress } from "@coatcheck/client/express";
import { coatcheck as forFastify } from "@coatcheck/client/fastify";
import { coatcheck as forFetch, type SessionEnv } from "@coatcheck/client/fetch";
import { coatcheck as forGrpc, coatcheckOf } from "@coatcheck/client/grpc";
import { coatcheck as forHttp, type GateOptions } from "@coatcheck/client/http";
import * as grpc from "@grpc/grpc-js";
import { getRequestListener } from "@hono/node-server";
import express from "express";
import { fastify } from "fastify";
import { Hono } from "hono";

const SECRET = "s".repeat(32);

const OPTIONS: GateOptions<unknown> = {
  cookie: { name: "__Host-shop", sameSite: "strict", persistent: () => true },
  csrf: { trustedOrigins: ["https://shop.example"], exempt: () => false },
  rotation: { everyMs: 600_000, when: () => true },
  clientId: "web",
  binding: () => ({ deviceId: "phone" }),
  whenUnavailable: "refuse",
};

export async function useAdapters(client: SessionClient): Promise<void> {
  for (const createSite of [withExpress, withFastify, withHono, withHttp]) {
    await visit(await createSite(client));
  }
  await callGrpcService(client);

  const csrf = new CsrfTokens([SECRET]);
  assert.equal(csrf.verify("session", csrf.issue("session")), true);
  assert.equal(readBearerToken("Bearer cc1_token"), "cc1_token");
  const verify = createAssertionVerifier({
    jwksUrl: "https://edge.example/.well-known/jwks.json",
    issuer: "edge",
    audience: "shop",
    clockToleranceMs: 100,
  });
  assert.deepEqual(await verify(undefined), { kind: "invalid", outcome: "no-assertion" });
}

/** Every site has the same three routes. */
async function visit(site: RequestListener): Promise<void> {
  const server = createServer(site).listen(0, "127.0.0.1");
  await once(server, "listening");
  const origin = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
  assert.equal((await fetch(`${origin}/me`)).status, 401);

  const login = await fetch(`${origin}/login`, { method: "POST" });
  const cookie = login.headers.getSetCookie()[0]?.split(";")[0] ?? "";
  assert.match(cookie, /^__Host-shop=cc1_/);
  const headers = { cookie, origin: "https://shop.example" };
  assert.equal(await (await fetch(`${origin}/me`, { headers })).text(), "carol");

  await fetch(`${origin}/logout`, { method: "POST", headers });
  assert.equal((await fetch(`${origin}/me`, { headers })).status, 401);
  server.close().closeAllConnections();
}

function withExpress(client: SessionClient): RequestListener {
  const sessions = forExpress(client, OPTIONS);
  return express()
    .use(sessions)
    .post("/login", async (request, response) => {
      await request.coatcheck.login({ subject: "carol", aal: 1 });
      response.end();
    })
    .get("/me", sessions.require({ minAal: 1 }), (request, response) => {
      response.send(request.coatcheck.session?.subject);
    })
    .post("/logout", async (request, response) => {
      await request.coatcheck.logout();
      response.end();
    })
    .use(sessions.refusals);
}

async function withFastify(client: SessionClient): Promise<RequestListener> {
  const sessions = forFastify(client, OPTIONS);
  const app = fastify();
  await app.register(sessions);
  app.post("/login", async ({ coatcheck }) => {
    await coatcheck.login({ subject: "carol" });
    return "";
  });
  app.get("/me", { preHandler: sessions.require() }, ({ coatcheck }) => coatcheck.session?.subject);
  app.post("/logout", async ({ coatcheck }) => {
    await coatcheck.logout({ reason: "user-logout" });
    return "";
  });
  await app.ready();
  return (request, response) => {
    app.routing(request, response);
  };
}

function withHono(client: SessionClient): RequestListener {
  const sessions = forFetch(client, OPTIONS);
  const app = new Hono<SessionEnv>()
    .use(sessions)
    .post("/login", async (context) => {
      await context.var.coatcheck.ensure();
      await context.var.coatcheck.login({ subject: "carol" });
      return context.text("");
    })
    .get("/me", sessions.require(), (context) =>
      context.text(context.var.coatcheck.session?.subject ?? ""),
    )
    .post("/logout", async (context) => {
      await context.var.coatcheck.logout();
      return context.text("");
    });
  const listener = getRequestListener(app.fetch, { overrideGlobalObjects: false });
  return (request, response) => {
    listener(request, response).catch(assert.ifError);
  };
}

function withHttp(client: SessionClient): RequestListener {
  const sessions = forHttp(client, OPTIONS);
  return (request, response) => {
    sessions
      .open(request, response, request.url === "/me" ? {} : undefined)
      .then(async (coatcheck) => {
        if (coatcheck === undefined) return;
        if (request.url === "/login") await coatcheck.login({ subject: "carol" });
        if (request.url === "/logout") await coatcheck.logout();
        response.end(coatcheck.session?.subject);
      })
      .catch(assert.ifError);
  };
}

async function callGrpcService(client: SessionClient): Promise<void> {
  const path = "/shop.Shop/Me";
  const server = new grpc.Server({ interceptors: [forGrpc(client, { rules: { [path]: {} } })] });
  const me: grpc.handleUnaryCall<string, string> = (call, respond) => {
    respond(null, coatcheckOf(call).session?.subject);
  };
  server.register(path, me, encode, String, "unary");
  const bind = promisify(server.bindAsync.bind(server));
  const port = await bind("127.0.0.1:0", grpc.ServerCredentials.createInsecure());

  const { token } = await client.create({ subject: "dave" });
  const metadata = new grpc.Metadata();
  metadata.set("authorization", `Bearer ${token.reveal()}`);
  const caller = new grpc.Client(`127.0.0.1:${port}`, grpc.credentials.createInsecure());
  const subject = await new Promise((resolve) => {
    caller.makeUnaryRequest(path, encode, String, "ping", metadata, (error, response) => {
      resolve(error ?? response);
    });
  });
  assert.equal(subject, "dave");
  caller.close();
  server.forceShutdown();
}

function encode(text: string): Buffer {
  return Buffer.from(text);
}
