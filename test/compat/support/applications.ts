// The same small application on each web adapter of a build. Its handler is supplied by the test.

import type { RequestListener } from "node:http";

import type { SessionClient } from "@coatcheck/client";
import type * as ForConnect from "@coatcheck/client/connect";
import type * as ForExpress from "@coatcheck/client/express";
import type * as ForFastify from "@coatcheck/client/fastify";
import type * as ForFetch from "@coatcheck/client/fetch";
import type * as ForHttp from "@coatcheck/client/http";
import type { HandlerContext } from "@connectrpc/connect";
import { connectNodeAdapter } from "@connectrpc/connect-node";
import { getRequestListener } from "@hono/node-server";
import express, { type ErrorRequestHandler } from "express";
import { fastify } from "fastify";
import { Hono } from "hono";

import { Account } from "../../adapters/web/frameworks/connect-service.ts";
import type { Build } from "./build.ts";

export interface Application {
  readonly build: Build;
  readonly client: SessionClient;
  readonly options: Pick<ForHttp.GateOptions<unknown>, "cookie" | "csrf">;
  /** Returns the response's body. */
  readonly handle: (coatcheck: ForHttp.RequestSession) => Promise<string>;
}

/** The status with which the application's own error handler responds. */
const CAUGHT = 418;

export const SITES: Record<string, (application: Application) => Promise<RequestListener>> = {
  async express({ build, client, options, handle }) {
    const { coatcheck } = await build.loadAdapter<typeof ForExpress>("express");
    const sessions = coatcheck(client, options);
    // eslint-disable-next-line max-params, @typescript-eslint/no-unused-vars -- Express knows an error middleware by its four parameters
    const onError: ErrorRequestHandler = (_error, _request, response, _next) => {
      response.status(CAUGHT).end();
    };
    return express()
      .set("etag", false)
      .use(sessions)
      .use("/guarded", sessions.require())
      .use(async (request, response) => {
        response.send(await handle(request.coatcheck));
      })
      .use(sessions.refusals, onError);
  },

  async fastify({ build, client, options, handle }) {
    const { coatcheck, SessionRefusal } = await build.loadAdapter<typeof ForFastify>("fastify");
    const sessions = coatcheck(client, options);
    const app = fastify().setErrorHandler((error, _request, reply) =>
      error instanceof SessionRefusal ? reply.send(error) : reply.status(CAUGHT).send(),
    );
    await app.register(sessions);
    app.all("/", async (request) => await handle(request.coatcheck));
    app.all("/guarded", { preHandler: sessions.require() }, (request) => handle(request.coatcheck));
    await app.ready();
    return (request, response) => {
      app.routing(request, response);
    };
  },

  async hono({ build, client, options, handle }) {
    const { coatcheck } = await build.loadAdapter<typeof ForFetch>("fetch");
    const sessions = coatcheck(client, options);
    const app = new Hono<ForFetch.SessionEnv>()
      .use(sessions)
      .use("/guarded", sessions.require())
      .all("*", async (context) => context.text(await handle(context.var.coatcheck)))
      .onError((_error, context) => context.body(null, CAUGHT));
    return listenerOf(app.fetch);
  },

  async wrap({ build, client, options, handle }) {
    const { coatcheck } = await build.loadAdapter<typeof ForFetch>("fetch");
    const sessions = coatcheck(client, {
      ...options,
      onError: () => new Response("onError", { status: 500 }),
    });
    const route = sessions.wrap(async (request, session) => {
      if (request.url.endsWith("/guarded")) await session.require();
      return new Response(await handle(session));
    });
    return listenerOf((request) =>
      route(request).catch(() => new Response(null, { status: CAUGHT })),
    );
  },

  async http({ build, client, options, handle }) {
    const { coatcheck, sendRefusal, SessionRefusal } =
      await build.loadAdapter<typeof ForHttp>("http");
    const sessions = coatcheck(client, options);
    return (request, response) => {
      sessions
        .open(request, response, request.url === "/guarded" ? {} : undefined)
        .then(async (session) => session && response.end(await handle(session)))
        .catch((error: unknown) => {
          if (error instanceof SessionRefusal) sendRefusal(error, response);
          else response.writeHead(CAUGHT).end();
        });
    };
  },

  async connect({ build, client, options, handle }) {
    const { coatcheck, coatcheckOf } = await build.loadAdapter<typeof ForConnect>("connect");
    async function method(_request: unknown, context: HandlerContext) {
      return { value: await handle(coatcheckOf(context)) };
    }
    const listener = connectNodeAdapter({
      routes: (router) => router.service(Account, { read: method, me: method }),
      interceptors: [
        coatcheck(client, { ...options, rules: { "/shop.Account/Read": "optional" } }),
      ],
    });
    // An empty body is the binary form of an empty message.
    return (request, response) => {
      request.url = request.url === "/guarded" ? "/shop.Account/Me" : "/shop.Account/Read";
      request.headers["content-type"] = "application/proto";
      listener(request, response);
    };
  },
};

function listenerOf(fetch: (request: Request) => Response | Promise<Response>): RequestListener {
  const listener = getRequestListener(fetch, { overrideGlobalObjects: false });
  return (request, response) => {
    listener(request, response).catch(() => response.destroy());
  };
}
