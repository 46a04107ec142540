// Callers that ignore the middleware's error and read the session, as the README of ws does.

import { once } from "node:events";
import { createServer, type IncomingMessage, ServerResponse } from "node:http";
import type { AddressInfo } from "node:net";

import { session } from "@coatcheck/client/express-session";
import express, { type ErrorRequestHandler, type Request } from "express";
import { describe, expect, it, onTestFinished } from "vitest";
import { WebSocket, WebSocketServer } from "ws";

import { collectWarnings, openShop } from "./shop.ts";

const FOREIGN = "https://evil.example";

async function start() {
  collectWarnings();
  const { authority, sessions, visitor } = await openShop();
  await visitor.logIn(7);
  const middleware = session(sessions, { subject: "passport" });
  const server = createServer().listen(0, "127.0.0.1");
  onTestFinished(() => {
    server.close().closeAllConnections();
  });
  await once(server, "listening");
  const host = `127.0.0.1:${(server.address() as AddressInfo).port}`;
  return { authority, middleware, server, host, cookie: `__Host-session=${visitor.token}` };
}

/** Reads each member that the middleware sets. A `TypeError` becomes the result. */
function userOf(request: IncomingMessage): string {
  const { session: values, sessionStore, coatcheck } = request as Request;
  try {
    const { passport } = values as { passport?: { user: number } };
    return `${passport?.user ?? "no user"}, ${coatcheck.session?.subject ?? "no subject"}, ${typeof sessionStore.get}`;
  } catch (error) {
    return String(error);
  }
}

const NO_USER = "no user, no subject, function";

describe.for<[string, (request: IncomingMessage) => unknown]>([
  ["{}", () => ({})],
  ["a new ServerResponse", (request) => new ServerResponse(request)],
])("a WebSocket handshake with %s as its response", ([, responseFor]) => {
  async function startSockets() {
    const started = await start();
    const sockets = new WebSocketServer({ noServer: true });
    started.server.on("upgrade", (request, socket, head) => {
      started.middleware(request, responseFor(request) as ServerResponse, () => {
        sockets.handleUpgrade(request, socket, head, (opened) => {
          opened.send(userOf(request));
        });
      });
    });
    async function greet(headers: Record<string, string>): Promise<string> {
      const socket = new WebSocket(`ws://${started.host}`, { headers });
      const [message] = (await once(socket, "message")) as [Buffer];
      socket.terminate();
      return String(message);
    }
    return { ...started, greet };
  }

  it("has no user if it comes from another origin", async () => {
    const { greet, cookie } = await startSockets();

    expect(await greet({ origin: FOREIGN, cookie: "connect.sid=anything" })).toBe(NO_USER);
    expect(await greet({ origin: FOREIGN, cookie })).toBe(NO_USER);
    expect(await greet({ cookie })).toBe("7, 7, function");
  });

  it("has no user during an outage", async () => {
    const { greet, cookie, authority } = await startSockets();
    await authority.close();

    expect(await greet({ cookie })).toBe(NO_USER);
  });

  it("has its user behind a proxy that adds the default port to Host", async () => {
    const { greet, cookie } = await startSockets();

    const proxied = { host: "shop.example:443", origin: "https://shop.example" };

    expect(await greet({ ...proxied, cookie })).toBe("7, 7, function");
  });
});

describe("a POST from another origin", () => {
  async function post({ host, cookie }: { host: string; cookie: string }): Promise<string> {
    const headers = { origin: FOREIGN, cookie };
    return await (await fetch(`http://${host}`, { method: "POST", headers })).text();
  }

  it("has no user on a plain Node server", async () => {
    const started = await start();
    started.server.on("request", (request, response) => {
      started.middleware(request, response, (error) => {
        response.end(`${String(error instanceof Error)}, ${userOf(request)}`);
      });
    });

    expect(await post(started)).toBe(`true, ${NO_USER}`);
  });

  it("has no user in an Express route that calls the middleware itself", async () => {
    const started = await start();
    const app = express().use((request, response) => {
      started.middleware(request, response, () => response.end(userOf(request)));
    });
    started.server.on("request", app);

    expect(await post(started)).toBe(NO_USER);
  });

  it("reaches the error handler of Express without a session", async () => {
    const started = await start();
    // eslint-disable-next-line max-params, @typescript-eslint/no-unused-vars -- Express knows an error middleware by its four parameters
    const onError: ErrorRequestHandler = (error: { status: number }, request, response, _next) =>
      response.end(`${error.status} ${typeof request.session}`);
    started.server.on("request", express().use(started.middleware, onError));

    expect(await post(started)).toBe("403 undefined");
  });
});
