import { createServer, type IncomingMessage, type Server, type ServerResponse } from "node:http";
import { text } from "node:stream/consumers";

import type { SessionClient } from "@coatcheck/client";
import * as forExpress from "@coatcheck/client/express";
import * as forFastify from "@coatcheck/client/fastify";
import * as forFetch from "@coatcheck/client/fetch";
import * as forNode from "@coatcheck/client/http";
import { createAdaptorServer } from "@hono/node-server";
import express from "express";
import { fastify } from "fastify";
import { Hono } from "hono";

type Fields = Record<string, string>;

/** Serves `/callback` behind the relay. The handler's result is the response's text. */
type Start = (
  sessions: SessionClient,
  handle: (coatcheck: forNode.RequestSession, fields: Fields) => Promise<string>,
) => Server | Promise<Server>;

function fieldsOf(body: unknown): Fields {
  return Object.fromEntries(new URLSearchParams(String(body)));
}

function onExpress(isParsedFirst: boolean): Start {
  return (sessions, handle) => {
    const app = express();
    if (isParsedFirst) app.use(express.urlencoded());
    app.post("/callback", forExpress.relayFormPost);
    app.use(express.urlencoded(), forExpress.coatcheck(sessions));
    app.post("/callback", async (request, response) => {
      response.type("text").send(await handle(request.coatcheck, request.body as Fields));
    });
    return createServer(app);
  };
}

/** An application with a `form_post` callback in each framework. */
export const CALLBACK_SERVERS: Readonly<Record<string, Start>> = {
  Express: onExpress(false),
  "Express after a body parser": onExpress(true),
  async Fastify(sessions, handle) {
    const app = fastify();
    app.addContentTypeParser(
      "application/x-www-form-urlencoded",
      { parseAs: "string" },
      (_request, body, done) => {
        done(null, body);
      },
    );
    await app.register(forFastify.coatcheck(sessions));
    app.post("/callback", { onRequest: forFastify.relayFormPost }, (request) =>
      handle(request.coatcheck, fieldsOf(request.body)),
    );
    await app.ready();
    return app.server;
  },
  Hono(sessions, handle) {
    const app = new Hono<forFetch.SessionEnv>();
    app.post(
      "/callback",
      async (c, next) => await ((await forFetch.relayFormPost(c.req.raw)) ?? next()),
    );
    app.use(forFetch.coatcheck(sessions));
    app.post("/callback", async (c) =>
      c.text(await handle(c.var.coatcheck, fieldsOf(await c.req.text()))),
    );
    return createAdaptorServer({ fetch: app.fetch, overrideGlobalObjects: false }) as Server;
  },
  Node(sessions, handle) {
    const auth = forNode.coatcheck(sessions);
    async function respond(request: IncomingMessage, response: ServerResponse): Promise<void> {
      const fields = fieldsOf(await text(request));
      const coatcheck = request.method === "POST" ? await auth.open(request, response) : undefined;
      response.setHeader("content-type", "text/plain; charset=utf-8");
      response.end(coatcheck && (await handle(coatcheck, fields)));
    }
    return createServer((request, response) => {
      forNode.relayFormPost(request, response, () => {
        respond(request, response).catch(() => response.destroy());
      });
    });
  },
};
