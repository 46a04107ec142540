import { createServer, type IncomingMessage, type ServerResponse } from "node:http";
import { createRequire } from "node:module";

import { coatcheck as forExpress } from "@coatcheck/client/express";
import { coatcheck as forFastify } from "@coatcheck/client/fastify";
import { coatcheck as forFetch, type SessionEnv } from "@coatcheck/client/fetch";
import {
  coatcheck as forNode,
  type RequestSession,
  type Rule,
  sendRefusal,
  SessionRefusal,
} from "@coatcheck/client/http";
import { getRequestListener } from "@hono/node-server";
import express5, { type RequestHandler } from "express";
import { fastify, type RouteHandlerMethod } from "fastify";
import { type Handler, Hono } from "hono";

import { type Framework, OWN_HEADERS, RULES, serve, type RunningApp } from "./framework.ts";

const EVENTS = { "content-type": "text/event-stream" };
const RULE_OF_PATH: Record<string, Rule> = {
  "/user": RULES.user,
  "/guest": RULES.guest,
  "/strong": RULES.strong,
  "/feed": {},
};

function onExpress(express: typeof express5): Framework {
  return async ({ sessions, options, handle }) => {
    const auth = forExpress(sessions, options);
    const handler: RequestHandler = (request, response, next) => {
      handle(request.coatcheck, request.get("x-handler")).then(
        (body) => response.set(OWN_HEADERS).send(body),
        next,
      );
    };
    const app = express().use(express.urlencoded({ extended: false }), auth);
    app.all("/open", handler);
    for (const [route, rule] of Object.entries(RULES))
      app.all(`/${route}`, auth.require(rule), handler);
    app.get("/feed", auth.require(), (request, response) => {
      writeFeed(request.coatcheck, response);
    });
    return await serve(createServer(app.use(auth.refusals)));
  };
}

const onFastify: Framework = async ({ sessions, options, handle }) => {
  const auth = forFastify(sessions, options);
  const handler: RouteHandlerMethod = async (request, reply) => {
    const body = await handle(request.coatcheck, request.headers["x-handler"]);
    return await reply.headers(OWN_HEADERS).send(body);
  };
  const app = fastify();
  app.addContentTypeParser(
    "application/x-www-form-urlencoded",
    { parseAs: "string" },
    (_request, body, done) => {
      done(null, Object.fromEntries(new URLSearchParams(String(body))));
    },
  );
  await app.register(auth);
  app.all("/open", handler);
  app.all("/user", { preHandler: auth.require(RULES.user) }, handler);
  app.all("/guest", { preHandler: auth.require(RULES.guest) }, handler);
  app.all("/strong", { onRequest: auth.require(RULES.strong) }, handler);
  app.get("/feed", { preHandler: auth.require() }, (request, reply) => {
    writeFeed(request.coatcheck, reply.hijack().raw);
  });
  await app.ready();
  return await serve(app.server);
};

const onHono: Framework = async ({ sessions, options, handle }) => {
  const auth = forFetch(sessions, options);
  const handler: Handler<SessionEnv> = async (c) =>
    c.text(await handle(c.var.coatcheck, c.req.header("x-handler")), 200, OWN_HEADERS);
  const app = new Hono<SessionEnv>().use(auth).onError((_error, c) => c.text("failed", 500));
  app.all("/open", handler);
  for (const [route, rule] of Object.entries(RULES))
    app.all(`/${route}`, auth.require(rule), handler);
  app.get("/feed", auth.require(), (c) => feedResponse(c.var.coatcheck));
  return await serveFetch(app.fetch);
};

const onFetch: Framework = async ({ sessions, options, handle }) => {
  const auth = forFetch(sessions, {
    onError: () => new Response(null, { status: 500 }),
    ...options,
  });
  return await serveFetch(
    auth.wrap(async (request, coatcheck) => {
      const { pathname } = new URL(request.url);
      if (pathname in RULE_OF_PATH) await coatcheck.require(RULE_OF_PATH[pathname]);
      if (pathname === "/feed") return feedResponse(coatcheck);
      await request.text();
      const body = await handle(coatcheck, request.headers.get("x-handler"));
      return new Response(body, { headers: OWN_HEADERS });
    }),
  );
};

/** Plain Node, which parses no forms. */
export const onNode: Framework = async ({ sessions, options, handle }) => {
  const auth = forNode(sessions, options);
  async function respond(request: IncomingMessage, response: ServerResponse): Promise<void> {
    const coatcheck = await auth.open(request, response, RULE_OF_PATH[request.url ?? ""]);
    if (coatcheck === undefined) return;
    if (request.url === "/feed") {
      writeFeed(coatcheck, response);
      return;
    }
    const body = await handle(coatcheck, request.headers["x-handler"]);
    response.writeHead(200, OWN_HEADERS).end(body);
  }
  return await serve(
    createServer((request, response) => {
      respond(request, response).catch((error: unknown) => {
        if (error instanceof SessionRefusal) sendRefusal(error, response);
        else response.writeHead(500).end();
      });
    }),
  );
};

/** The frameworks that serve pages and forms. */
export const WEB_FRAMEWORKS = {
  "Express 4": onExpress(createRequire(import.meta.url)("express4") as typeof express5),
  "Express 5": onExpress(express5),
  Fastify: onFastify,
  Hono: onHono,
  "the Fetch API": onFetch,
};

async function serveFetch(respond: (request: Request) => unknown): Promise<RunningApp> {
  const listener = getRequestListener(respond, { overrideGlobalObjects: false });
  return await serve(
    createServer((request, response) => {
      listener(request, response).catch(() => response.destroy());
    }),
  );
}

function writeFeed(coatcheck: RequestSession, response: ServerResponse): void {
  coatcheck.follow().signal.addEventListener("abort", () => response.end());
  response.writeHead(200, EVENTS).write("open");
}

function feedResponse(coatcheck: RequestSession): Response {
  const events = new ReadableStream({
    start(stream) {
      stream.enqueue(Buffer.from("open"));
      coatcheck.follow().signal.addEventListener("abort", () => {
        stream.close();
      });
    },
  });
  return new Response(events, { headers: EVENTS });
}
