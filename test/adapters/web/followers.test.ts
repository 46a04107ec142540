import { once } from "node:events";
import { createServer, type Server } from "node:http";
import { connect as connectHttp2 } from "node:http2";
import { connect } from "node:net";

import type { SessionClient } from "@coatcheck/client";
import { coatcheck as forFastify } from "@coatcheck/client/fastify";
import { coatcheck as forFetch, type SessionEnv } from "@coatcheck/client/fetch";
import { coatcheck as forNode, type RequestSession } from "@coatcheck/client/http";
import { createAdaptorServer, upgradeWebSocket } from "@hono/node-server";
import { fastify } from "fastify";
import { Hono } from "hono";
import { describe, expect, it, onTestFinished } from "vitest";
import { WebSocket, WebSocketServer } from "ws";

import { eventually } from "../../kit/time/eventually.ts";
import { serve } from "./frameworks/framework.ts";
import { onNode } from "./frameworks/http.ts";
import { openSite } from "./site.ts";

async function logIn() {
  const { sessions, browser } = await openSite(onNode);
  await browser.logIn();
  const cookie = `__Host-session=${browser.token}`;
  return { sessions, cookie, followers: () => sessions.status().followers };
}

function stream(coatcheck: RequestSession): Response {
  coatcheck.follow();
  return new Response(new ReadableStream());
}

function serveFetch(fetch: (request: Request) => unknown): Server {
  return createAdaptorServer({ fetch, overrideGlobalObjects: false }) as Server;
}

/** Servers that follow the session of every request and never end a response. */
const STREAMING: Record<string, (sessions: SessionClient) => Server> = {
  Node: (sessions) =>
    createServer((request, response) => {
      forNode(sessions)
        .open(request, response)
        .then(
          (coatcheck) => coatcheck?.follow(),
          () => response.destroy(),
        );
    }),
  Hono: (sessions) =>
    serveFetch(
      new Hono<SessionEnv>().use(forFetch(sessions)).get("/", (c) => stream(c.var.coatcheck)).fetch,
    ),
  "the Fetch API": (sessions) =>
    serveFetch(forFetch(sessions).wrap((_request, coatcheck) => stream(coatcheck))),
};

describe("no follower is left behind", () => {
  it.for(Object.entries(STREAMING))("by pipelined requests in %s", async ([, start]) => {
    const { sessions, cookie, followers } = await logIn();
    const { port, close } = await serve(start(sessions));
    onTestFinished(close);
    const socket = connect(port, "127.0.0.1");
    socket.write(`GET / HTTP/1.1\r\nhost: shop\r\ncookie: ${cookie}\r\n\r\n`.repeat(3));
    await eventually(() => followers() === 3);

    socket.destroy();

    await eventually(() => followers() === 0);
    expect(followers()).toBe(0);
  });

  it("by an HTTP/2 request that is followed before and after it disconnects", async () => {
    const { sessions, cookie, followers } = await logIn();
    const app = fastify({ http2: true });
    await app.register(forFastify(sessions));
    const left = new Promise<RequestSession>((resolve) => {
      app.get("/", (request, reply) => {
        reply.raw.once("close", () => {
          resolve(request.coatcheck);
        });
        request.coatcheck.follow();
        client.destroy();
      });
    });
    const client = connectHttp2(await app.listen({ host: "127.0.0.1", port: 0 }));
    onTestFinished(() => app.close());
    client.request({ cookie }).on("error", () => undefined);

    const { signal } = (await left).follow();

    expect([signal.reason, followers()]).toEqual([{ kind: "unavailable", reason: "cancelled" }, 0]);
  });

  it.for([{}, { upgrade: "websocket" }])(
    "by a Fetch API stream that is followed late: %o",
    async (headers) => {
      const { sessions, cookie, followers } = await logIn();
      let late: RequestSession | undefined;
      const { body } = await forFetch(sessions).wrap((_request, coatcheck) => {
        late = coatcheck;
        return new Response(new ReadableStream());
      })(new Request("https://shop.example", { headers: { cookie, ...headers } }));
      late?.follow();
      expect(followers()).toBe(1);

      await body?.cancel();

      expect(followers()).toBe(0);
    },
  );

  it("by a Fetch API HEAD request, whose response body is never read", async () => {
    const { sessions, cookie, followers } = await logIn();

    await forFetch(sessions).wrap((_request, coatcheck) => {
      coatcheck.follow();
      return new Response(new ReadableStream());
    })(new Request("https://shop.example", { method: "HEAD", headers: { cookie } }));

    expect(followers()).toBe(0);
  });
});

it("follows a WebSocket in Hono, whose server replaces Request and Response", async () => {
  const { sessions, cookie } = await logIn();
  const globals = { Request, Response };
  onTestFinished(() => {
    for (const [name, value] of Object.entries(globals))
      Object.defineProperty(globalThis, name, { value });
  });
  const app = new Hono<SessionEnv>().use(forFetch(sessions).require()).get("/", (c) =>
    upgradeWebSocket(c, {
      onOpen: (_event, ws) => {
        c.var.coatcheck.follow().signal.addEventListener("abort", () => {
          ws.close(4001);
        });
        ws.send("open");
      },
    }),
  );
  const websocket = { server: new WebSocketServer({ noServer: true }) as never };
  const { port, close } = await serve(
    createAdaptorServer({ fetch: app.fetch, websocket }) as Server,
  );
  onTestFinished(close);
  const address = `ws://127.0.0.1:${port}`;
  const foreign = new WebSocket(address, { origin: "https://evil.example", headers: { cookie } });
  await expect(once(foreign, "open")).rejects.toThrow("403");
  const own = new WebSocket(address, { headers: { cookie } });
  await once(own, "message");
  expect(sessions.status().followers).toBe(1);
  const closed = once(own, "close");

  await sessions.revokeSubject("ada");

  expect((await closed)[0]).toBe(4001);
});

it("passes onAttributes on to the client", async () => {
  const { sessions, cookie } = await logIn();
  const roles: unknown[] = [];
  let subject = "";
  const handler = forFetch(sessions).wrap((_request, coatcheck) => {
    subject = coatcheck.session?.subject ?? "";
    coatcheck.follow({ onAttributes: (attributes) => roles.push(attributes?.get("role")) });
    return new Response(new ReadableStream());
  });
  const { port, close } = await serve(serveFetch(handler));
  const socket = connect(port, "127.0.0.1");
  onTestFinished(() => {
    socket.destroy();
    close();
  });
  socket.write(`GET / HTTP/1.1\r\nHost: localhost\r\nCookie: ${cookie}\r\n\r\n`);
  await eventually(() => roles.length > 0);

  await sessions.updateSubject(subject, { set: { role: "suspended" } });

  await eventually(() => roles.length > 1);
  expect(roles.slice(1)).toEqual(["suspended"]);
});
