// The adapters on Node's HTTP objects close a user's event stream when the session ends (P-169).

import { randomBytes } from "node:crypto";
import { once } from "node:events";
import {
  createServer,
  type IncomingMessage,
  request,
  type Server,
  type ServerResponse,
} from "node:http";
import { connect as connectHttp2, createServer as createHttp2Server } from "node:http2";
import { createRequire } from "node:module";
import { PassThrough, type Readable } from "node:stream";
import { pipeline } from "node:stream/promises";
import { setTimeout as sleep } from "node:timers/promises";
import { createGunzip } from "node:zlib";

import type { SessionClient } from "@coatcheck/client";
import { coatcheck as forExpress } from "@coatcheck/client/express";
import { session } from "@coatcheck/client/express-session";
import { coatcheck as forFastify } from "@coatcheck/client/fastify";
import {
  coatcheck as forNode,
  followStream,
  type RequestSession,
  type Rule,
} from "@coatcheck/client/http";
import compression from "compression";
import express5, { type RequestHandler } from "express";
import { fastify } from "fastify";
import Koa from "koa";
import { afterEach, describe, expect, it, onTestFinished } from "vitest";

import { eventually } from "../../kit/time/eventually.ts";
import { keepSending, listen, startUser, stopSending } from "./long-lived.ts";
import { prepareOutage } from "./outage.ts";

const EVENTS = { "content-type": "text/event-stream" };

type Handler = (response: ServerResponse, coatcheck: RequestSession) => unknown;
type Serve = (sessions: SessionClient, handler: Handler, rule?: Rule) => Server | Promise<Server>;

function onExpress(
  middleware: (sessions: SessionClient, rule?: Rule) => RequestHandler[],
  express = express5,
): Serve {
  return (sessions, handler, rule) =>
    createServer(
      express().use(middleware(sessions, rule), (req: express5.Request, res: ServerResponse) =>
        handler(res, req.coatcheck),
      ),
    );
}

function guard(sessions: SessionClient, rule?: Rule): RequestHandler[] {
  const auth = forExpress(sessions);
  return rule === undefined ? [auth] : [auth, auth.require(rule)];
}

function replacement(sessions: SessionClient, rule?: Rule): RequestHandler[] {
  const applyRule: RequestHandler = async (req, _res, next) => {
    if (rule !== undefined) await req.coatcheck.require(rule);
    next();
  };
  return [
    session(sessions, { subject: "passport", policy: "default", cookie: { secure: true } }),
    applyRule,
  ];
}

function nodeListener(sessions: SessionClient, handler: Handler, rule?: Rule) {
  const auth = forNode(sessions);
  return (req: IncomingMessage, res: ServerResponse): void => {
    auth
      .open(req, res, rule)
      .then((coatcheck) => coatcheck && handler(res, coatcheck))
      .catch(() => res.destroy());
  };
}

const SERVERS = {
  "Express 5": onExpress(guard),
  "Express 4": onExpress(guard, createRequire(import.meta.url)("express4") as typeof express5),
  "the express-session replacement": onExpress(replacement),
  "Node's open": (sessions, handler, rule) => createServer(nodeListener(sessions, handler, rule)),
  "Node's check": (sessions, handler, rule) =>
    createServer((req, res) => {
      forNode(sessions)
        .check(req, res, rule)
        .then((coatcheck) => handler(res, coatcheck))
        .catch(() => res.destroy());
    }),
  "Fastify's reply.raw": async (sessions, handler, rule) => {
    const [app, auth] = [fastify(), forFastify(sessions)];
    await app.register(auth);
    app.all("/", { preHandler: rule === undefined ? [] : [auth.require(rule)] }, (req, reply) => {
      handler(reply.hijack().raw, req.coatcheck);
    });
    await app.ready();
    return app.server;
  },
} satisfies Record<string, Serve>;

const COMPRESSED = {
  "compression before Express": onExpress((sessions) => [compression(), ...guard(sessions)]),
  "compression after Express": onExpress((sessions) => [...guard(sessions), compression()]),
  "compression before the replacement": onExpress((s) => [compression(), ...replacement(s)]),
  "compression after the replacement": onExpress((s) => [...replacement(s), compression()]),
};

afterEach(stopSending);

/** A handler that knows nothing of sessions. */
function plain(response: ServerResponse): void {
  response.writeHead(200, EVENTS).write("data: open\n\n");
  keepSending(() => response.write("data: tick\n\n"));
}

/** Sends a request, and resolves once the headers have arrived. Nothing is read before `read`. */
async function open(server: Server | Promise<Server>, headers: object, method = "GET") {
  const port = await listen(await server);
  const sent = request({
    host: "127.0.0.1",
    port,
    method,
    agent: false,
    headers: { ...headers, "accept-encoding": "gzip" },
  });
  sent.on("error", () => undefined);
  if (method === "GET") sent.end();
  else sent.write("first");
  const [response] = (await once(sent, "response")) as [IncomingMessage];
  const received = { text: "", isClosed: false };
  response.on("error", () => undefined);
  function read(): typeof received {
    const isCompressed = response.headers["content-encoding"] === "gzip";
    const body: Readable = isCompressed ? response.pipe(createGunzip()) : response;
    response.on("error", () => body.destroy());
    body.on("data", (chunk) => (received.text += String(chunk)));
    body.on("close", () => (received.isClosed = true));
    return received;
  }
  return { sent, response, read };
}

async function untilClosed(received: { text: string; isClosed: boolean }): Promise<string> {
  await eventually(() => received.isClosed);
  return received.text;
}

/** Resolves once more events have arrived. */
async function untilMore(received: { text: string; isClosed: boolean }): Promise<void> {
  const { length } = received.text;
  await eventually(() => received.isClosed || received.text.length > length + 200);
}

describe.for(Object.entries(SERVERS))("%s", ([, serve]: [string, Serve]) => {
  it("closes a plain handler's stream at a ban, and runs its close listeners", async () => {
    const { sessions, headers, ban, followers } = await startUser();
    const closed: unknown[] = [];
    const server = serve(sessions, (response, coatcheck) => {
      response.on("close", () => closed.push(coatcheck.session?.subject));
      response.req.on("close", () => closed.push(coatcheck.session?.subject));
      response.req.socket.on("close", () => closed.push(coatcheck.session?.subject));
      plain(response);
    });
    const { response, read } = await open(server, { ...headers, connection: "keep-alive" });
    const received = read();
    expect(followers()).toBe(1);

    await ban();

    await untilClosed(received);
    await eventually(() => closed.length === 3);
    expect([response.complete, closed, followers()]).toEqual([true, ["ada", "ada", "ada"], 0]);
  });

  it("keeps the stream of a route with follow: false", async () => {
    const user = await startUser();
    const received = (
      await open(serve(user.sessions, plain, { follow: false }), user.headers)
    ).read();
    expect(user.followers()).toBe(0);

    await user.banAndWait();

    await untilMore(received);
    expect(received.isClosed).toBe(false);
  });

  it("follows neither a guest nor an ordinary response, and stops when the client leaves", async () => {
    const { sessions, admin, headers, followers } = await startUser();
    const guest = await admin.create({ anonymous: true });
    await open(serve(sessions, plain), { cookie: `__Host-session=${guest.token.reveal()}` });
    await open(serve(sessions, plain), {});
    await open(
      serve(sessions, (response) =>
        response.writeHead(200, { "content-type": "text/plain" }).write("a"),
      ),
      headers,
    );
    expect(followers()).toBe(0);

    const { sent } = await open(serve(sessions, plain), headers);
    expect(followers()).toBe(1);
    sent.destroy();

    await eventually(() => followers() === 0);
  });

  const TYPE = "Text/Event-Stream; charset=utf-8";
  it.for<[string, Handler]>([
    ["setHeader", (response) => response.setHeader("Content-Type", TYPE).write("a")],
    [
      "flushHeaders",
      (response) => {
        response.setHeader("Content-Type", [TYPE]).flushHeaders();
      },
    ],
    ["an object", (response) => response.writeHead(200, { "Content-Type": TYPE }).write("a")],
    ["an array", (response) => response.writeHead(200, "OK", ["Content-Type", TYPE]).write("a")],
    [
      "setHeader and an object",
      (response) => response.setHeader("Content-Type", TYPE).writeHead(200, { age: 1 }).write("a"),
    ],
  ])("recognizes a content type from %s", async ([, handler]) => {
    const { sessions, headers, ban } = await startUser();
    const received = (await open(serve(sessions, handler), headers)).read();

    await ban();

    await untilClosed(received);
    expect(received.isClosed).toBe(true);
  });

  it("closes a stream that starts after the ban", async () => {
    const user = await startUser();
    const server = serve(user.sessions, async (response) => {
      await user.banAndWait();
      plain(response);
    });

    const received = (await open(server, user.headers)).read();

    await untilClosed(received);
    expect(user.followers()).toBe(0);
  });
});

const BYE = "data: bye\n\n";

/** The ways in which a handler can send a last message. */
const FAREWELLS: Record<string, Handler> = {
  "the abort listener": (response, coatcheck) => {
    coatcheck.follow().signal.addEventListener("abort", () => response.end(BYE));
  },
  "the abort listener, without an end": (response, coatcheck) => {
    coatcheck.follow().signal.addEventListener("abort", () => response.write(BYE));
  },
  "after an await of the signal": async (response, coatcheck) => {
    await once(coatcheck.follow().signal, "abort");
    response.end(BYE);
  },
  "a catch around followStream": async (response, coatcheck) => {
    await followStream(coatcheck, new PassThrough())
      .next()
      .catch(() => response.end(BYE));
  },
};

describe.for(Object.entries({ ...SERVERS, ...COMPRESSED }))(
  "a farewell with %s",
  ([, serve]: [string, Serve]) => {
    it.for(Object.entries(FAREWELLS))("arrives from %s", async ([, farewell]) => {
      const { sessions, headers, ban, followers } = await startUser();
      const server = serve(sessions, (response, coatcheck) => {
        response.writeHead(200, EVENTS).flushHeaders();
        return farewell(response, coatcheck);
      });
      const received = (await open(server, headers)).read();
      expect(followers()).toBe(1);

      await ban();

      expect(await untilClosed(received)).toBe(BYE);
    });
  },
);

it.for(Object.entries(COMPRESSED))("ends a plain handler's stream with %s", async ([, serve]) => {
  const { sessions, headers, ban } = await startUser();
  const received = (await open(serve(sessions, plain), headers)).read();

  await ban();

  expect(await eventually(() => received.isClosed)).toBe(true);
});

describe("a slow reader", () => {
  const BACKLOG = randomBytes(8_000_000).toString("hex");

  it("gets a farewell that waits behind a full pipe", async () => {
    const user = await startUser();
    const server = SERVERS["Express 5"](user.sessions, (response, coatcheck) => {
      const events = new PassThrough();
      events.pipe(response.writeHead(200, EVENTS));
      events.write(BACKLOG);
      coatcheck.follow().signal.addEventListener("abort", () => events.end(BYE));
    });
    const slow = await open(server, user.headers);
    // This stream ends when the time for a farewell is over.
    const timer = await open(
      SERVERS["Express 5"](user.sessions, (response, coatcheck) => {
        coatcheck.follow();
        plain(response);
      }),
      user.headers,
    );

    await user.ban();
    await untilClosed(timer.read());

    expect((await untilClosed(slow.read())).slice(BACKLOG.length)).toBe(BYE);
  });

  it.for([false, true])(
    "cannot keep the connection open, if the handler follows: %s",
    async (follows) => {
      const { sessions, headers, ban } = await startUser();
      let isClosed = false;
      const server = SERVERS["Node's open"](sessions, (response, coatcheck) => {
        response.req.socket.on("close", () => (isClosed = true));
        response.writeHead(200, EVENTS).write(BACKLOG);
        if (follows) coatcheck.follow().signal.addEventListener("abort", () => response.end(BYE));
      });
      await open(server, headers);

      await ban();

      expect(await eventually(() => isClosed)).toBe(true);
    },
  );
});

describe.for([false, true])("an upload, if the handler follows: %s,", (follows) => {
  function upload(seen: string[]): Handler {
    return (response, coatcheck) => {
      if (follows) coatcheck.follow().signal.addEventListener("abort", () => response.write(BYE));
      response.writeHead(200, EVENTS).flushHeaders();
      response.req.on("data", (chunk) => seen.push(String(chunk)));
      for (const event of ["end", "close"]) response.req.once(event, () => seen.push(event));
    };
  }

  it("never looks complete over HTTP/1.1", async () => {
    const { sessions, headers, ban } = await startUser();
    const seen: string[] = [];
    const { sent, response } = await open(
      SERVERS["Express 5"](sessions, upload(seen)),
      headers,
      "POST",
    );
    response.once("data", () => sent.end("late"));
    await eventually(() => seen.length > 0);

    await ban();

    await eventually(() => seen.includes("close"));
    expect(seen).toEqual(["first", "close"]);
  });

  it("never looks complete over HTTP/2, whose other streams continue", async () => {
    const { sessions, admin, headers, ban } = await startUser();
    const seen: string[] = [];
    const listener = nodeListener(sessions, (response, coatcheck) => {
      if (response.req.method === "POST") upload(seen)(response, coatcheck);
      else plain(response);
    });
    const client = connectHttp2(
      `http://127.0.0.1:${await listen(createHttp2Server(listener as never))}`,
    );
    onTestFinished(() => {
      client.destroy();
    });
    const bob = await admin.create({ subject: "bob" });
    const other = client.request({ authorization: `Bearer ${bob.token.reveal()}` });
    const feed = client.request(headers).resume();
    const sent = client.request({ ...headers, ":method": "POST" });
    for (const closing of [client, other, feed, sent]) closing.on("error", () => undefined);
    sent.once("data", () => sent.end("late")).write("first");
    await eventually(() => seen.length > 0);

    await ban();

    await eventually(() => seen.includes("close") && feed.closed);
    await once(other, "data");
    expect([seen, other.closed]).toEqual([["first", "close"], false]);
  });
});

describe("a stream that the framework pipes is closed, and its source too", () => {
  const PIPES: Record<
    string,
    (sessions: SessionClient, source: Readable) => Server | Promise<Server>
  > = {
    Fastify: async (sessions, source) => {
      const app = fastify();
      await app.register(forFastify(sessions));
      app.get("/", (_request, reply) => reply.type("text/event-stream").send(source));
      await app.ready();
      return app.server;
    },
    Koa: (sessions, source) => {
      const app = Object.assign(new Koa(), { silent: true }).use(async (ctx) => {
        await forNode(sessions).check(ctx.req as IncomingMessage, ctx.res as ServerResponse, {});
        Object.assign(ctx, { type: "text/event-stream", body: source });
      });
      return createServer(app.callback() as never);
    },
  };

  it.for(Object.entries(PIPES))("by %s", async ([, serve]) => {
    const { sessions, headers, ban } = await startUser();
    const source = new PassThrough();
    source.write("data: open\n\n");
    const received = (await open(serve(sessions, source), headers)).read();

    await ban();

    expect(await untilClosed(received)).toBe("data: open\n\n");
    await eventually(() => source.destroyed);
  });
});

describe("a stream follows the token that its handler", () => {
  const serve = SERVERS["Express 5"];

  it.for<[string, (coatcheck: RequestSession) => Promise<unknown>]>([
    ["logs in with", (coatcheck) => coatcheck.login({ subject: "ada" })],
    ["rotates to", (coatcheck) => coatcheck.rotate({ trigger: "reauthentication" })],
  ])("%s", async ([, change]) => {
    const { sessions, headers, ban, followers } = await startUser();
    const server = serve(sessions, async (response, coatcheck) => {
      await change(coatcheck);
      plain(response);
    });
    const received = (await open(server, headers)).read();
    await untilMore(received);
    expect([received.isClosed, followers()]).toEqual([false, 1]);

    await ban();

    await untilClosed(received);
  });

  it("has left by a logout: none", async () => {
    const { sessions, headers, followers } = await startUser();
    const server = serve(sessions, async (response, coatcheck) => {
      await coatcheck.logout();
      plain(response);
    });
    const received = (await open(server, headers)).read();

    await untilMore(received);

    expect([received.isClosed, followers()]).toEqual([false, 0]);
  });

  it("was admitted with, even if it has ignored a refusal since", async () => {
    const user = await startUser();
    const server = serve(user.sessions, async (response, coatcheck) => {
      await user.banAndWait();
      await coatcheck.require().catch(() => undefined);
      plain(response);
    });

    expect(await untilClosed((await open(server, user.headers)).read())).toContain("open");
  });
});

it("closes a stream whose headers an earlier middleware has sent", async () => {
  const { sessions, headers, ban, followers } = await startUser();
  const begin: RequestHandler = (_request, response, next) => {
    plain(response);
    next();
  };
  const server = onExpress(() => [begin, ...guard(sessions, {})])(sessions, () => undefined);
  const received = (await open(server, headers)).read();
  await eventually(() => followers() === 1);

  await ban();

  expect(await untilClosed(received)).toContain("open");
});

it("follows a stale session, and closes its stream if the outage lasts", async () => {
  const { sessions, clock, begin } = await prepareOutage();
  const token = (await sessions.create({ subject: "ada" })).token.reveal();
  await begin(token);
  const serve = onExpress(() => [
    forExpress(sessions, { clock, maxStaleOnErrorMs: 300_000 }).require(),
  ]);
  const received = (
    await open(serve(sessions, plain), { authorization: `Bearer ${token}` })
  ).read();
  expect(sessions.status().followers).toBe(1);

  await eventually(async () => {
    await clock.advance(5_000);
    return received.isClosed;
  });

  expect(received.text).toContain("open");
});

it("closes a stream that a closed client cannot follow", async () => {
  const { sessions, headers } = await startUser();
  const server = SERVERS["Express 5"](sessions, async (response) => {
    await sessions.close();
    plain(response);
  });

  expect(await untilClosed((await open(server, headers)).read())).toContain("open");
});

it("shares one follower among a request's signals, each with its own attributes and close", async () => {
  const { sessions, admin, headers, ban, followers } = await startUser();
  const roles: Record<string, unknown[]> = { first: [], second: [] };
  let admitted: RequestSession | undefined;
  function follow(name: string) {
    return admitted?.follow({
      onAttributes(attributes) {
        roles[name]?.push(attributes?.get("role"));
        throw new Error("The listener is broken on purpose");
      },
    });
  }
  const server = SERVERS["Express 5"](sessions, (response, coatcheck) => {
    admitted = coatcheck;
    plain(response);
  });
  const received = (await open(server, headers)).read();
  const first = follow("first");
  await eventually(() => roles["first"]?.length === 1);
  const second = follow("second");
  await eventually(() => roles["second"]?.length === 1);
  await admin.updateSubject("ada", { set: { role: "editor" } });
  await eventually(() => roles["second"]?.length === 2);
  expect(roles).toEqual({ first: [undefined, "editor"], second: [undefined, "editor"] });
  first?.close();
  expect(followers()).toBe(1);

  await ban();

  await untilClosed(received);
  expect([first?.signal.aborted, second?.signal.aborted, followers()]).toEqual([false, true, 0]);
});

it.for(Object.entries(SERVERS))("stops a pipeline from a generator with %s", async ([, serve]) => {
  const { sessions, headers, ban } = await startUser();
  const [cleanedUp, outcome] = [Promise.withResolvers<boolean>(), Promise.withResolvers<unknown>()];
  async function* events() {
    try {
      for (;;) yield await sleep(5, "data: tick\n\n");
    } finally {
      cleanedUp.resolve(true);
    }
  }
  const server = serve(sessions, (response) => {
    pipeline(events(), response.writeHead(200, EVENTS)).then(outcome.resolve, outcome.resolve);
  });
  (await open(server, headers)).read();

  await ban();

  expect(await outcome.promise).toMatchObject({ code: "ERR_STREAM_PREMATURE_CLOSE" });
  expect(await cleanedUp.promise).toBe(true);
});
