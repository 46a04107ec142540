// How the Fetch API adapter closes event streams and WebSockets (P-169).

import { once } from "node:events";
import { createServer, type IncomingMessage, request as post, type Server } from "node:http";

import {
  coatcheck,
  type FetchSessions,
  type RequestSession,
  type SessionEnv,
} from "@coatcheck/client/fetch";
import { createAdaptorServer, upgradeWebSocket } from "@hono/node-server";
import { Hono } from "hono";
import { streamSSE } from "hono/streaming";
import { afterEach, describe, expect, it, onTestFinished, vi } from "vitest";
import { WebSocket, WebSocketServer } from "ws";

import { countCalls, createUsers, startDelegating } from "../../kit/deployment/delegation.ts";
import { eventually } from "../../kit/time/eventually.ts";
import { listen, type SentHeaders, startApplication } from "../rpc/application.ts";

type Handler = (request: Request, coatcheck: RequestSession) => Response | Promise<Response>;
type Send = (headers: SentHeaders) => Promise<Response>;
type Output = ReadableStreamDefaultController<Uint8Array>;

const NATIVE = { Request, Response };
const ORIGIN = "https://shop.example";

// Hono's server replaces both classes.
afterEach(() => {
  for (const [name, value] of Object.entries(NATIVE))
    Object.defineProperty(globalThis, name, { value });
});

function serveHono(options: Parameters<typeof createAdaptorServer>[0]): Promise<string> {
  return listen(createAdaptorServer(options) as Server);
}

function events(
  source: ConstructorParameters<typeof ReadableStream<Uint8Array>>[0] = {},
  type = "text/event-stream",
): Response {
  return new Response(new ReadableStream(source), { headers: { "Content-Type": type } });
}

/** Returns the text of a body until it ends or breaks off. */
async function textOf({ body }: Response): Promise<string> {
  let text = "";
  const sink = new WritableStream<Uint8Array>({
    write: (chunk) => void (text += Buffer.from(chunk).toString()),
  });
  await body?.pipeTo(sink).catch(() => undefined);
  return text;
}

const SERVERS = Object.entries<(auth: FetchSessions, handler: Handler) => Promise<Send>>({
  "Hono's middleware": async (auth, handler) => {
    const app = new Hono<SessionEnv>().use(auth);
    app.get("/", (c) => handler(c.req.raw, c.var.coatcheck));
    const url = await serveHono({ fetch: app.fetch });
    return (headers) => fetch(url, { headers });
  },
  "wrap on Hono's server": async (auth, handler) => {
    const url = await serveHono({ fetch: auth.wrap(handler), overrideGlobalObjects: false });
    return (headers) => fetch(url, { headers });
  },
  "wrap without bindings, as in Next.js and SvelteKit": (auth, handler) =>
    Promise.resolve((headers) => auth.wrap(handler)(new Request(ORIGIN, { headers }))),
});

describe.for(SERVERS)("with %s", ([, serve]) => {
  async function start(handler: Handler) {
    const site = await startApplication();
    const send = await serve(coatcheck(site.application.sessions), handler);
    return { ...site, send, ban: () => site.admin.revokeSubject("ada") };
  }

  it.for(["text/event-stream", "Text/Event-Stream; charset=utf-8"])(
    "a ban ends a response of %s, and cancels its body",
    async (type) => {
      const cancel = vi.fn<() => void>();
      const { send, cookie, ban, followers } = await start(() => events({ cancel }, type));
      const text = textOf(await send(cookie));
      expect(followers()).toBe(1);

      await ban();

      expect(await text).toBe("");
      await eventually(() => cancel.mock.calls.length === 1 && followers() === 0);
    },
  );

  it("a handler that watches only the request's signal can stop and close its stream", async () => {
    const aborts: unknown[] = [];
    const { send, cookie, ban } = await start(({ signal }) =>
      events({
        start: (output: Output) => {
          signal.addEventListener("abort", () => {
            output.close();
            aborts.push(signal.aborted);
          });
        },
      }),
    );
    const text = textOf(await send(cookie));

    await ban();

    await text;
    await eventually(() => aborts.length > 0);
    expect(aborts).toEqual([true]);
  });

  it.for(["closes", "leaves open"])(
    "a handler's farewell passes if it %s its stream",
    async (how) => {
      const { send, cookie, ban, followers } = await start((_request, caller) =>
        events({
          start: async (output: Output) => {
            await once(caller.follow().signal, "abort");
            output.enqueue(Buffer.from("data: bye\n\n"));
            if (how === "closes") output.close();
          },
        }),
      );
      const response = await send(cookie);
      expect(followers()).toBe(1);

      await ban();

      expect(await response.text()).toBe("data: bye\n\n");
    },
  );

  it("a ban before a late response ends it", async () => {
    const cancel = vi.fn<() => void>();
    const site = await start(async () => {
      await site.application.sessions.revokeSubject("ada");
      return events({ cancel });
    });

    await site.send(site.cookie).then(textOf, () => undefined);

    await eventually(() => cancel.mock.calls.length === 1);
    expect(site.followers()).toBe(0);
  });

  it("a stream after a login in its handler ends with the new session", async () => {
    const { send, cookie, admin, followers } = await start(async (_request, caller) => {
      await caller.login({ subject: "bob" });
      return events();
    });
    const text = textOf(await send(cookie));
    await admin.revokeSubject("ada");
    expect(followers()).toBe(1);

    await admin.revokeSubject("bob");

    expect(await text).toBe("");
  });

  it("a ban closes the upstream connection of a proxied stream", async () => {
    let isClosed = false;
    const upstream = await listen(
      createServer((_request, response) => {
        response.on("close", () => (isClosed = true));
        response.writeHead(200, { "content-type": "text/event-stream" }).flushHeaders();
      }),
    );
    const { send, cookie, ban } = await start(() => fetch(upstream));
    const text = textOf(await send(cookie));

    await ban();

    expect(await text).toBe("");
    await eventually(() => isClosed);
  });

  it("a client that does not read cannot keep its handler", async () => {
    const cancel = vi.fn<() => void>();
    function pull(output: Output): void {
      output.enqueue(Buffer.alloc(1_000_000));
    }
    const { send, cookie, ban } = await start(() => events({ pull, cancel }));
    const response = await send(cookie);

    await ban();

    await eventually(() => cancel.mock.calls.length === 1);
    expect(response.bodyUsed).toBe(false);
  });

  it("no follower stays after a stream has completed or its client has left", async () => {
    const outputs: Output[] = [];
    const { send, cookie, followers } = await start(() =>
      events({ start: (output: Output) => outputs.push(output) }),
    );
    const [completed, left] = [await send(cookie), await send(cookie)];
    expect(followers()).toBe(2);

    outputs[0]?.close();
    await Promise.all([completed.text(), left.body?.cancel()]);

    await eventually(() => followers() === 0);
  });

  it("a guest, an opted-out route and another content type have no follower", async () => {
    const { send, cookie, admin, followers } = await start(async ({ headers }, caller) => {
      if (headers.has("opt-out")) await caller.require({ follow: false });
      return events({}, headers.get("type") ?? undefined);
    });
    const guest = { authorization: `Bearer ${(await admin.create({})).token.reveal()}` };

    for (const headers of [guest, { ...cookie, "opt-out": "1" }, { ...cookie, type: "text/csv" }])
      expect([(await send(headers)).status, followers()]).toEqual([200, 0]);
  });
});

describe("without bindings", () => {
  it("a farewell passes if the server reads only after the handler's end", async () => {
    const { application, cookie: headers, revoke } = await startApplication();
    const cancel = vi.fn<() => void>();
    const response = await coatcheck(application.sessions).wrap((_request, caller) => {
      async function start(output: Output): Promise<void> {
        await once(caller.follow().signal, "abort");
        for (const part of ["data: bye", "\n\n"]) output.enqueue(Buffer.from(part));
      }
      return events({ start, cancel });
    })(new Request(ORIGIN, { headers }));

    await revoke();
    await eventually(() => cancel.mock.calls.length === 1);

    expect(await response.text()).toBe("data: bye\n\n");
  });

  it("the request's signal has one event, even if the server aborts it later", async () => {
    const { application, cookie: headers, revoke } = await startApplication();
    const [server, onAbort] = [new AbortController(), vi.fn<() => void>()];
    const response = await coatcheck(application.sessions).wrap(({ signal }) => {
      signal.addEventListener("abort", onAbort);
      return events();
    })(new Request(ORIGIN, { headers, signal: server.signal }));

    await revoke();
    await response.text();
    server.abort();

    expect(onAbort).toHaveBeenCalledOnce();
  });
});

describe("in Hono", () => {
  async function start(route: (app: Hono<SessionEnv>, auth: FetchSessions) => unknown) {
    const site = await startApplication();
    const auth = coatcheck(site.application.sessions);
    const app = new Hono<SessionEnv>();
    app.use(auth);
    route(app, auth);
    const websocket = { server: new WebSocketServer({ noServer: true }) as never };
    return { ...site, app, url: await serveHono({ fetch: app.fetch, websocket }) };
  }

  it.for(["on its server", "without bindings"])("streamSSE aborts at a ban %s", async (where) => {
    const onAbort = vi.fn<() => void>();
    const {
      app,
      url,
      cookie: headers,
      admin,
    } = await start((app, auth) =>
      app.get("/", auth.require(), (c) =>
        streamSSE(c, async (stream) => {
          stream.onAbort(onAbort);
          while (!stream.aborted) await stream.writeSSE({ data: "a" }).then(() => stream.sleep(5));
        }),
      ),
    );
    const send = where === "on its server" ? fetch : app.request;
    const text = textOf(await send(url, { headers }));

    await admin.revokeSubject("ada");

    expect(await text).toContain("data: a");
    await eventually(() => onAbort.mock.calls.length === 1);
  });

  it("a ban interrupts the upload of a request whose response is an event stream", async () => {
    let upload: Promise<string> | undefined;
    const {
      url,
      bearer: headers,
      revoke,
    } = await start((app) =>
      app.post("/", (c) => {
        upload = c.req.text().catch(() => "interrupted");
        return events();
      }),
    );
    const sent = post(url, { method: "POST", headers }).on("error", () => undefined);
    sent.write("a");
    const [response] = (await once(sent, "response")) as [IncomingMessage];
    response.on("error", () => undefined);

    await revoke();

    expect(await upload).toBe("interrupted");
  });

  it("a ban closes a WebSocket, unless its route has opted out", async () => {
    const onClose = vi.fn<() => void>();
    const echo = upgradeWebSocket(() => ({
      onMessage: (_event, ws) => {
        ws.send("echo");
      },
      onClose,
    }));
    const {
      url,
      cookie: headers,
      admin,
      followers,
    } = await start((app, auth) =>
      app.get("/", auth.require(), echo).get("/open", auth.require({ follow: false }), echo),
    );
    const followed = new WebSocket(url, { headers });
    const open = new WebSocket(`${url}/open`, { headers });
    onTestFinished(open.terminate.bind(open));
    await Promise.all([once(followed, "open"), once(open, "open")]);
    expect(followers()).toBe(1);
    const closed = once(followed, "close");

    await admin.revokeSubject("ada");

    await closed;
    open.send("a");
    expect(String(await once(open, "message"))).toContain("echo");
    await eventually(() => onClose.mock.calls.length === 1 && followers() === 0);
  });
});

it.for([100_000, 10])(
  "10,000 open streams cause no call before their deadlines, with a cache of %i entries",
  async (cacheEntriesMax) => {
    const { gateway, connect, authority, clock } = await startDelegating();
    const sessions = await connect("orders", { cacheEntriesMax });
    const binding = { userAgent: "Firefox" };
    const open = coatcheck(sessions, { binding: () => binding }).wrap(() => events());
    const users = await createUsers(gateway, 100);
    const before = await countCalls(authority);
    for (const { token } of users) {
      const headers = { authorization: `Bearer ${token.reveal()}` };
      await Promise.all(Array.from({ length: 100 }, () => open(new Request(ORIGIN, { headers }))));
    }

    await gateway.updateSubject("ada", { set: { role: "user" } });
    await gateway.revokeSubject("ada");
    await clock.advance(5 * 60_000);

    expect(sessions.status().followers).toBe(10_000);
    expect((await countCalls(authority)) - before).toBe(users.length);
  },
);
