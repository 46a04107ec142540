// The adapters on Node's HTTP objects close a user's WebSocket when the session ends (P-169).

import { once } from "node:events";
import { createServer, type IncomingMessage, type Server } from "node:http";
import { createRequire } from "node:module";
import type { Duplex } from "node:stream";

import type { SessionClient } from "@coatcheck/client";
import { coatcheck as forExpress } from "@coatcheck/client/express";
import { session } from "@coatcheck/client/express-session";
import { coatcheck as forFastify } from "@coatcheck/client/fastify";
import { coatcheck as forNode, type RequestSession, type Rule } from "@coatcheck/client/http";
import websocket from "@fastify/websocket";
import express, { type Request } from "express";
import { fastify } from "fastify";
import { afterEach, describe, expect, it } from "vitest";
import { WebSocket, WebSocketServer } from "ws";

import { eventually } from "../../kit/time/eventually.ts";
import { keepSending, listen, startUser, stopSending } from "./long-lived.ts";

type Handler = (ws: WebSocket, coatcheck: RequestSession) => unknown;
type Serve = (sessions: SessionClient, handler: Handler, rule: Rule) => Server | Promise<Server>;
type Admit = (request: IncomingMessage, socket: Duplex) => Promise<RequestSession | undefined>;

/** Compression makes `ws` send its frames asynchronously. */
const OPTIONS = { perMessageDeflate: true };

function onUpgrade(admitter: (sessions: SessionClient, rule: Rule) => Admit): Serve {
  return (sessions, handler, rule) => {
    const admit = admitter(sessions, rule);
    const sockets = new WebSocketServer({ noServer: true, ...OPTIONS });
    return createServer().on("upgrade", (request, socket, head: Buffer) => {
      admit(request, socket).then(
        (coatcheck) => {
          if (coatcheck)
            sockets.handleUpgrade(request, socket, head, (ws) => handler(ws, coatcheck));
        },
        () => socket.destroy(),
      );
    });
  };
}

function through(
  middleware: (request: never, response: never, next: () => void) => void,
  rule: Rule,
): Admit {
  return async (request) => {
    await new Promise<void>((resolve) => {
      middleware(request as never, {} as never, resolve);
    });
    await (request as Request).coatcheck.require(rule);
    return (request as Request).coatcheck;
  };
}

const SERVERS = {
  "Node's upgrade": onUpgrade(
    (sessions, rule) => (request, socket) => forNode(sessions).upgrade(request, socket, rule),
  ),
  "Node's check": onUpgrade(
    (sessions, rule) => (request, socket) => forNode(sessions).check(request, socket, rule),
  ),
  "Express on an upgrade": onUpgrade((sessions, rule) => through(forExpress(sessions), rule)),
  "the express-session replacement": onUpgrade((sessions, rule) =>
    through(session(sessions, { subject: "passport", cookie: { secure: true } }), rule),
  ),
  "express-ws": (sessions, handler, rule) => {
    const app = express();
    const server = createServer(app);
    const install = createRequire(import.meta.url)("express-ws") as (...args: unknown[]) => void;
    install(app, server, { wsOptions: { ...OPTIONS } });
    app.use(forExpress(sessions).require(rule));
    (app as unknown as { ws: (...args: unknown[]) => void }).ws(
      "/",
      (ws: WebSocket, request: Request) => handler(ws, request.coatcheck),
    );
    return server;
  },
  "@fastify/websocket": async (sessions, handler, rule) => {
    const [app, auth] = [fastify(), forFastify(sessions)];
    await app.register(websocket, { options: { ...OPTIONS } }).register(auth);
    app.get("/", { websocket: true, preHandler: auth.require(rule) }, (ws, request) => {
      // oxlint-disable-next-line typescript/no-unsafe-class-instance-assignment -- The same class, by its CommonJS types
      handler(ws, request.coatcheck);
    });
    await app.ready();
    return app.server;
  },
} satisfies Record<string, Serve>;

afterEach(stopSending);

/** Connects, and resolves once the handler has sent its first message. */
async function connect(serve: Serve, handler: Handler, rule: Rule = {}) {
  const user = await startUser();
  const server = await serve(
    user.sessions,
    (ws, coatcheck) => {
      ws.send("open");
      return handler(ws, coatcheck);
    },
    rule,
  );
  const client = new WebSocket(`ws://127.0.0.1:${await listen(server)}`, { headers: user.headers });
  const messages: string[] = [];
  client.on("message", (data: Buffer) => messages.push(String(data)));
  const closed = new Promise<number>((resolve) => client.on("close", resolve));
  await eventually(() => messages.length > 0);
  return { ...user, client, messages, closed };
}

function plain(ws: WebSocket): void {
  keepSending(() => {
    ws.send("tick", () => undefined);
  });
}

describe.for(Object.entries(SERVERS))("%s", ([, serve]: [string, Serve]) => {
  it("closes a plain handler's socket at a ban, and runs its close listener", async () => {
    let isClosed = false;
    const { ban, closed, followers } = await connect(serve, (ws) => {
      plain(ws.on("close", () => (isClosed = true)));
    });
    expect(followers()).toBe(1);

    await ban();

    expect(await closed).toBe(1006);
    await eventually(() => isClosed && followers() === 0);
  });

  it("delivers a farewell and its close code, and accepts no reply", async () => {
    const received: string[] = [];
    let isClosed = false;
    const { ban, client, messages, closed, followers } = await connect(
      serve,
      async (ws, coatcheck) => {
        ws.on("message", (data: Buffer) => received.push(String(data)));
        ws.on("close", () => (isClosed = true));
        await once(coatcheck.follow().signal, "abort");
        ws.send("bye".repeat(10_000));
        ws.close(4001);
      },
    );
    client.on("message", () => {
      client.send("reply");
    });
    expect(followers()).toBe(1);

    await ban();

    expect([await closed, messages]).toEqual([4001, ["open", "bye".repeat(10_000)]]);
    await eventually(() => isClosed);
    expect(received).toEqual([]);
  });

  it("keeps the socket of a route with follow: false", async () => {
    const user = await connect(serve, plain, { follow: false });
    expect(user.followers()).toBe(0);

    await user.banAndWait();

    const { length } = user.messages;
    await eventually(() => user.messages.length > length + 10);
    expect(user.client.readyState).toBe(WebSocket.OPEN);
  });

  it("closes the socket after its handler's own logout and reply", async () => {
    const { client, messages, closed } = await connect(serve, (ws, coatcheck) => {
      coatcheck.follow();
      ws.on("message", () => {
        coatcheck.logout().then(
          () => {
            ws.send("logged out");
          },
          () => undefined,
        );
      });
    });

    client.send("log out");

    await closed;
    expect(messages).toEqual(["open", "logged out"]);
  });

  it("stops following when the client leaves", async () => {
    const { client, followers } = await connect(serve, plain);

    client.terminate();

    expect(await eventually(() => followers() === 0)).toBe(true);
  });
});

it("stops a handler that follows the session but keeps sending, and a peer that never closes", async () => {
  let isClosed = false;
  const { ban, client } = await connect(SERVERS["Node's upgrade"], (ws, coatcheck) => {
    coatcheck.follow();
    plain(ws.on("close", () => (isClosed = true)));
  });
  client.pause();

  await ban();

  expect(await eventually(() => isClosed)).toBe(true);
});

it("follows a socket once, however many operations check it", async () => {
  const { sessions, headers, followers } = await startUser();
  const auth = forNode(sessions);
  const server = createServer();
  const connected = once(new WebSocketServer({ server }), "connection");
  const client = new WebSocket(`ws://127.0.0.1:${await listen(server)}`, { headers });
  const [, request] = (await connected) as [WebSocket, IncomingMessage];
  client.on("error", () => undefined);

  for (let operation = 0; operation < 20; operation++)
    await auth.check(request, request.socket, {});
  expect(followers()).toBe(1);
  await auth.check(request, request.socket, { follow: false });
  await auth.check(request, request.socket, {});

  expect(followers()).toBe(0);
});

it("fails a proxied socket with the refusal, so that the proxy closes its other side", async () => {
  const { sessions, headers, ban } = await startUser();
  const failure = Promise.withResolvers<unknown>();
  const serve = onUpgrade(() => (request, socket) => {
    socket.on("error", failure.resolve);
    return forNode(sessions).upgrade(request, socket);
  });
  const port = await listen(await serve(sessions, () => undefined, {}));
  await once(new WebSocket(`ws://127.0.0.1:${port}`, { headers }), "open");

  await ban();

  expect(await failure.promise).toMatchObject({ code: "revoked" });
});
