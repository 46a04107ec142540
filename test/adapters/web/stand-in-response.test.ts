// WebSocket servers call a middleware without a real response, as in `middleware(request, {}, next)`.

import { once } from "node:events";
import { createServer, type IncomingMessage, ServerResponse } from "node:http";

import type { SessionClient } from "@coatcheck/client";
import { coatcheck as forExpress } from "@coatcheck/client/express";
import { session } from "@coatcheck/client/express-session";
import { coatcheck as forFetch } from "@coatcheck/client/fetch";
import { coatcheck as forNode, type RequestSession } from "@coatcheck/client/http";
import type { Request as ExpressRequest } from "express";
import { Server } from "socket.io";
import { io as dial } from "socket.io-client";
import { describe, expect, it, onTestFinished } from "vitest";
import { WebSocket, WebSocketServer } from "ws";

import { eventually } from "../../kit/time/eventually.ts";
import { serve } from "./frameworks/framework.ts";
import { onNode } from "./frameworks/http.ts";
import { openSite } from "./site.ts";

type Open = (request: IncomingMessage, response: never) => Promise<RequestSession | undefined>;
type Middleware = (request: never, response: never, next: () => void) => void;

function through(middleware: Middleware): Open {
  return (request, response) =>
    new Promise((resolve) => {
      middleware(request as never, response, () => {
        resolve((request as ExpressRequest).coatcheck);
      });
    });
}

const ADAPTERS = {
  "express-session": (sessions) =>
    through(session(sessions, { subject: "passport", cookie: { secure: true } })),
  Express: (sessions) => through(forExpress(sessions).require()),
  "Node's open": (sessions) => (request, response) => forNode(sessions).open(request, response, {}),
  "Node's check": (sessions) => (request, response) => forNode(sessions).check(request, response),
  "the Fetch API": (sessions) => async (incoming, outgoing) => {
    let opened: RequestSession | undefined;
    const headers = { cookie: incoming.headers.cookie ?? "", upgrade: "websocket" };
    await forFetch(sessions).wrap<Request, [object]>((_request, coatcheck) => {
      opened = coatcheck;
      return new Response();
    })(new Request("https://shop.example", { headers }), { incoming, outgoing });
    return opened;
  },
} satisfies Record<string, (sessions: SessionClient) => Open>;

const STAND_INS: Record<string, (request: IncomingMessage) => object> = {
  "an empty object": () => ({}),
  "an object with some methods": () => ({ writeHead: () => undefined, end: () => undefined }),
  "a response without a socket": (request) => new ServerResponse(request),
};

async function start(
  adapter: (sessions: SessionClient) => Open,
  standIn = STAND_INS["an empty object"],
) {
  const { sessions, browser } = await openSite(onNode);
  await browser.logIn();
  const open = adapter(sessions);
  const sockets = new WebSocketServer({ noServer: true });
  const server = createServer().on("upgrade", (request, socket, head: Buffer) => {
    open(request, standIn?.(request) as never)
      .then((coatcheck) => {
        if (coatcheck === undefined) return;
        const { signal } = coatcheck.follow();
        sockets.handleUpgrade(request, socket, head, (ws) => {
          signal.addEventListener("abort", () => {
            ws.close(4001);
          });
        });
      })
      .catch(() => socket.destroy());
  });
  const { port, close } = await serve(server);
  onTestFinished(close);
  function connect(cookie = `__Host-session=${browser.token}`): WebSocket {
    return new WebSocket(`ws://127.0.0.1:${port}`, { headers: { cookie } });
  }
  return { sessions, connect };
}

describe.for(Object.entries(ADAPTERS))("%s", ([, adapter]) => {
  it.for(Object.entries(STAND_INS))(
    "follows a WebSocket until it closes or is revoked, given %s",
    async ([, standIn]) => {
      const { sessions, connect } = await start(adapter, standIn);
      const [leaving, staying] = [connect(), connect()];
      await Promise.all([once(leaving, "open"), once(staying, "open")]);
      expect(sessions.status().followers).toBe(2);

      leaving.close();
      await eventually(() => sessions.status().followers === 1);
      const closed = once(staying, "close");
      await sessions.revokeSubject("ada");

      expect((await closed)[0]).toBe(4001);
    },
  );
});

it.for(["Express", "Node's open"] as const)("%s refuses a handshake with 401", async (name) => {
  const { connect } = await start(ADAPTERS[name]);

  await expect(once(connect(""), "open")).rejects.toThrow("401");
});

it.for(["polling", "websocket"])(
  "follows a Socket.IO connection over %s from a namespace's middleware",
  async (transport) => {
    const { sessions, browser } = await openSite(onNode);
    await browser.logIn();
    const open = ADAPTERS["express-session"](sessions);
    const server = createServer();
    const io = new Server(server);
    const { port, close } = await serve(server);
    onTestFinished(close);
    const client = dial(`http://127.0.0.1:${port}`, {
      transports: [transport],
      extraHeaders: { cookie: `__Host-session=${browser.token}` },
      forceNew: true,
    });
    onTestFinished(() => {
      client.close();
    });
    const request = await new Promise<IncomingMessage>((resolve) => {
      io.on("connection", (socket) => {
        resolve(socket.request);
      });
    });
    // With long polling, the first request's socket does not last as long as the connection.
    if (transport === "polling") request.socket.destroy();

    const signal = (await open(request, {} as never))?.follow().signal;
    expect(signal?.aborted).toBe(false);
    await sessions.revokeSubject("ada");

    await eventually(() => signal?.aborted === true);
    expect(signal?.reason).toMatchObject({ outcome: "revoked" });
  },
);
