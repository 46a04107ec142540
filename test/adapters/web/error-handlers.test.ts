// Error handlers assign to the errors that they receive. A refusal must keep its status then.

import { once } from "node:events";
import type { IncomingMessage, Server, ServerResponse } from "node:http";
import type { AddressInfo } from "node:net";

import { InvalidArgumentError, SessionAuthorityError } from "@coatcheck/client";
import { coatcheck as forExpress } from "@coatcheck/client/express";
import { coatcheck as forNode, SessionRefusal } from "@coatcheck/client/http";
import express, { type ErrorRequestHandler } from "express";
import Fastify from "fastify";
import createError from "http-errors";
import Koa from "koa";
import { describe, expect, it, onTestFinished } from "vitest";

import { onNode } from "./frameworks/http.ts";
import { openSite } from "./site.ts";

const LOG_IN = "Please log in.";

async function responseOf(app: { listen(port: number, host: string): Server }): Promise<Response> {
  const server = app.listen(0, "127.0.0.1");
  onTestFinished(() => {
    server.close().closeAllConnections();
  });
  await once(server, "listening");
  return await fetch(`http://127.0.0.1:${(server.address() as AddressInfo).port}/`);
}

function assign(error: unknown): void {
  const { status, headers, message } = error as SessionRefusal;
  Object.assign(error as Error, { status, statusCode: status, expose: true, headers, message });
}

describe.for<[string, (error: unknown) => unknown]>([
  ["leaves it unchanged", () => undefined],
  ["assigns its members", assign],
  ["passes it to http-errors", (error) => createError(error as Error)],
])("a refusal stays a 401 if an error handler %s", ([, handle]) => {
  it("in Express", async () => {
    const { sessions } = await openSite(onNode);
    const auth = forExpress(sessions);
    // eslint-disable-next-line max-params -- Express knows an error middleware by its four parameters
    const onError: ErrorRequestHandler = (error, _request, _response, next) => {
      handle(error);
      next(error);
    };
    const app = express().set("env", "test").use(auth);
    app.get("/", (request) => request.coatcheck.require()).use(onError);

    const response = await responseOf(app);

    expect([response.status, response.headers.get("www-authenticate")]).toEqual([401, "Bearer"]);
  });

  it("in Koa, whose default handler sends the message", async () => {
    const { sessions } = await openSite(onNode);
    const auth = forNode(sessions);
    const app = new Koa().use(async ({ req, res }) => {
      await auth
        .check(req as IncomingMessage, res as ServerResponse, {})
        .catch((error: unknown) => {
          handle(error);
          throw error;
        });
    });

    const response = await responseOf(app);

    expect([response.status, await response.text()]).toEqual([401, LOG_IN]);
    expect(response.headers.get("www-authenticate")).toBe("Bearer");
  });

  it("in Fastify", async () => {
    const { sessions } = await openSite(onNode);
    const auth = forNode(sessions);
    await using app = Fastify();
    app.get("/", (request, reply) => auth.check(request.raw, reply.raw, {}));
    app.setErrorHandler((error, _request, reply) => {
      handle(error);
      return reply.send(error);
    });

    const response = await fetch(await app.listen({ host: "127.0.0.1", port: 0 }));

    expect([response.status, await response.json()]).toMatchObject([401, { message: LOG_IN }]);
  });
});

it("a 503 is not exposed, as in http-errors", () => {
  expect(new SessionRefusal("unavailable")).toMatchObject({ statusCode: 503, expose: false });
});

it.for([
  new SessionRefusal("no-token"),
  new SessionAuthorityError({ reason: "timeout", applied: "no", message: "" }),
  new InvalidArgumentError("subject", "a string"),
])("every member of a $name can be assigned", (error) => {
  const members = [error, Object.getPrototypeOf(error) as object].flatMap(Reflect.ownKeys);

  expect(members.filter((name) => !Reflect.set(error, name, Reflect.get(error, name)))).toEqual([]);
});
