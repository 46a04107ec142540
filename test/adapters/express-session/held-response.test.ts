import { once } from "node:events";
import { readFileSync } from "node:fs";
import {
  createServer,
  type IncomingMessage,
  request as httpRequest,
  type RequestListener,
  type Server,
  type ServerResponse,
} from "node:http";
import { connect, createServer as createHttp2Server } from "node:http2";
import type { AddressInfo } from "node:net";
import { Readable } from "node:stream";
import { buffer } from "node:stream/consumers";
import { finished, pipeline } from "node:stream/promises";
import { setImmediate as nextTurn } from "node:timers/promises";
import { fileURLToPath } from "node:url";
import { createGunzip, gunzipSync } from "node:zlib";

import { HeldResponse } from "#client/express-session/held-response.ts";
import compression from "compression";
import express, { type ErrorRequestHandler, type RequestHandler } from "express";
import * as fc from "fast-check";
import onHeaders from "on-headers";
import { describe, expect, it, onTestFinished } from "vitest";

import { listenDuringTest } from "../../kit/network/listen.ts";
import { repetitions } from "../../kit/random/scale.ts";

type Step = (response: ServerResponse, done: (error?: unknown) => void) => unknown;
type Prepare = (response: ServerResponse) => Promise<void> | undefined;

const LARGE = "coat ".repeat(20_000);
const THIS_FILE = fileURLToPath(import.meta.url);

const STEPS: Record<string, Step> = {
  setHeader: (response) => response.setHeader("x-a", "1"),
  appendHeader: (response) => response.appendHeader("x-a", "2"),
  setHeaders: (response) => response.setHeaders(new Map([["x-b", "3"]])),
  removeHeader: (response) => {
    response.removeHeader("x-a");
  },
  "announce a trailer": (response) => response.setHeader("trailer", "x-sum"),
  addTrailers: (response) => {
    response.addTrailers({ "x-sum": "4" });
  },
  "status 404": (response) => (response.statusCode = 404),
  "status 304": (response) => (response.statusCode = 304),
  "status 42": (response) => (response.statusCode = 42),
  statusMessage: (response) => (response.statusMessage = "Fine"),
  writeHead: (response) => response.writeHead(201),
  "writeHead 204": (response) => response.writeHead(204),
  "writeHead with all": (response) => response.writeHead(202, "Taken", { "X-C": ["5", "6"] }),
  "writeHead with a list": (response) => response.writeHead(200, ["x-a", "7", "x-a", "8"]),
  "writeHead with a bad status": (response) => response.writeHead(1_000),
  "writeHead with a bad header": (response) => response.writeHead(200, { "x-d": "\n" }),
  flushHeaders: (response) => {
    response.flushHeaders();
  },
  write: (response, done) => void response.write("a", done),
  "write hex": (response, done) => void response.write("62", "hex", done),
  "write nothing": (response) => void response.write(""),
  "write much": (response) => void response.write(Buffer.from(LARGE)),
  "write a number": (response) => response.write(1),
  "write null": (response) => response.write(null),
  cork: (response) => {
    response.cork();
  },
  uncork: (response) => {
    response.uncork();
  },
  end: (response, done) => response.end(done),
  "end with a chunk": (response, done) => response.end("z", done),
  "end with a number": (response) => response.writableEnded || response.end(1),
};

const STATE = ["headersSent", "writableEnded", "finished", "statusCode", "statusMessage"] as const;

async function listen(listener?: RequestListener): Promise<Server> {
  const server = createServer(listener);
  await listenDuringTest(server);
  return server;
}

async function open(server: Server, method = "GET"): Promise<IncomingMessage> {
  const { port } = server.address() as AddressInfo;
  const headers = { "accept-encoding": "gzip" };
  const request = httpRequest({ host: "127.0.0.1", port, method, headers, agent: false }).end();
  return ((await once(request, "response")) as [IncomingMessage])[0];
}

/** Returns everything that the client receives, except for the date. */
async function receive(server: Server, method?: string) {
  const response = await open(server, method);
  const { statusCode, statusMessage, headers } = response;
  const bytes = await buffer(response);
  const body = String(headers["content-encoding"] === "gzip" ? gunzipSync(bytes) : bytes);
  const { trailers } = response;
  return { statusCode, statusMessage, headers: { ...headers, date: "" }, body, trailers };
}

/** Wraps a response as the adapter does. Without `prepare`, it is the reference. */
function wrap(response: ServerResponse, onError: (error: unknown) => void, prepare?: Prepare) {
  onHeaders(response, () => undefined);
  if (prepare) HeldResponse.install(response, { prepare: () => prepare(response) }, onError);
}

function codeOf(error: unknown): unknown {
  const code = (error as { code?: unknown } | null | undefined)?.code;
  // A second end gets this error only if the socket has already taken everything.
  return code === "ERR_STREAM_ALREADY_FINISHED" ? undefined : code;
}

/** Runs the steps in a handler, and returns what the handler and the client observe. */
async function observe(server: Server, [method, steps]: [string, string[]], prepare?: Prepare) {
  const received = receive(server, method);
  const [, response] = (await once(server, "request")) as [IncomingMessage, ServerResponse];
  const closed = new Promise((resolve) => response.on("close", resolve));
  const [seen, callbacks]: [unknown[], Record<number, unknown>] = [[], {}];
  response.on("error", () => undefined);
  wrap(response, (error) => response.destroy(error as Error), prepare);
  for (const [at, name] of steps.entries()) {
    // A real response can finish in this pause, after which its results depend on timing.
    if (name === "pause" && !response.writableEnded) await nextTurn();
    try {
      const result = STEPS[name]?.(response, (error) => (callbacks[at] = codeOf(error)));
      seen.push(name, result === response ? "this" : result);
    } catch (error) {
      seen.push(name, codeOf(error));
      // Node leaves a head that it has refused half applied, so no later result is defined.
      const isHalfApplied =
        codeOf(error) === "ERR_HTTP_TRAILER_INVALID" ||
        (codeOf(error) === "ERR_HTTP_INVALID_STATUS_CODE" && name.startsWith("end"));
      if (isHalfApplied) response.destroy();
      if (isHalfApplied) return { seen, received: await received.catch(codeOf) };
    }
    seen.push(...STATE.map((key) => response[key]), { ...response.getHeaders() });
    seen.push(Reflect.get(response, "_header") === null);
  }
  if (!response.headersSent) {
    response.removeHeader("trailer");
    response.statusCode = 500;
  }
  response.end();
  await closed;
  return { seen, callbacks, received: await received };
}

/** Returns a `prepare` whose nth call waits for `turns[n]` turns of the event loop. */
function waiting(...turns: number[]): Prepare {
  async function wait(count: number): Promise<void> {
    for (let turn = 0; turn < count; turn += 1) await nextTurn();
  }
  return () => {
    const count = turns.shift() ?? 0;
    return count === 0 ? undefined : wait(count);
  };
}

it("behaves like a real response for generated calls", async () => {
  const server = await listen();
  const step = fc.constantFrom(...Object.keys(STEPS), "pause", "pause");
  const property = fc.property(
    fc.constantFrom("GET", "GET", "HEAD"),
    fc.array(step, { maxLength: 10 }),
    fc.tuple(fc.nat(3), fc.nat(2)),
    async (method, steps, turns) => {
      expect(await observe(server, [method, steps], waiting(...turns))).toEqual(
        await observe(server, [method, steps]),
      );
    },
  );

  await fc.assert(property, {
    seed: 39,
    numRuns: repetitions(1_200, 50),
    examples: [["GET", ["write", "write hex", "cork"], [1, 0]]],
  });
});

const ORDERS = ["none", "before", "after"] as const;

async function serve(order: (typeof ORDERS)[number], handler: RequestHandler, prepare?: Prepare) {
  const app = express();
  if (order === "before") app.use(compression());
  app.use((_request, response, next) => {
    wrap(response, next, prepare);
    next();
  });
  if (order === "after") app.use(compression());
  app.use(handler);
  // eslint-disable-next-line max-params -- Express recognises an error handler by its arity
  app.use(((error, _request, response, next) => {
    // A slow error handler gives the failed handler time to interfere.
    if (response.headersSent) next(error);
    else setTimeout(() => response.send("error page"), 5);
  }) satisfies ErrorRequestHandler);
  return await listen(app);
}

function chunks(size: number): Readable {
  return Readable.from(Array.from({ length: 200_000 / size }, () => "x".repeat(size)));
}

const HANDLERS: [string, RequestHandler][] = [
  ["send", (_, response) => response.send(LARGE)],
  ["sendStatus 204", (_, response) => response.sendStatus(204)],
  [
    "redirect",
    (_, response) => {
      response.redirect("/next");
    },
  ],
  [
    "sendFile",
    (_, response) => {
      response.type("text").sendFile(THIS_FILE, { dotfiles: "allow" });
    },
  ],
  ["a pipe of small chunks", (_, response) => chunks(100).pipe(response.type("text"))],
  ["a pipeline of large chunks", (_, response) => pipeline(chunks(1e5), response.type("text"))],
  ["a bad chunk", (_, response) => response.end(1)],
  [
    "a change of the session between the writes and the end",
    (_, response) => {
      response.type("text").write(LARGE);
      setImmediate(() => response.end("z"));
    },
  ],
];

describe.each(ORDERS)("with compression: %s", (order) => {
  it.each(HANDLERS)("sends the same as a real response for %s", async (_, handler) => {
    for (const method of ["GET", "HEAD"]) {
      const real = await receive(await serve(order, handler), method);

      for (const prepare of [waiting(), waiting(3, 3), waiting(0, 3)]) {
        expect(await receive(await serve(order, handler, prepare), method)).toEqual(real);
      }
    }
  });

  it("sends flushed headers without a write", async () => {
    const server = await serve(
      order,
      (_, res) => {
        res.writeHead(201).flushHeaders();
      },
      waiting(1),
    );

    expect((await open(server)).statusCode).toBe(201);
  });

  it("sends an event that was flushed while it was held", async () => {
    function handler(_: unknown, response: express.Response): void {
      response.type("text").write("data: 1\n\n");
      if (order !== "none") response.flush();
    }

    const response = await open(await serve(order, handler, waiting(1)));

    const body = order === "none" ? response : response.pipe(createGunzip());
    expect(String(await once(body, "data"))).toBe("data: 1\n\n");
  });

  it.each<[string, (source: AsyncGenerator<string>, response: ServerResponse) => unknown]>([
    ["pipe", (source, response) => Readable.from(source).pipe(response)],
    ["pipeline", (source, response) => pipeline(source, response).catch(codeOf)],
  ])("lets no chunk of a %s into the error page", async (_name, send) => {
    async function* slowly(): AsyncGenerator<string> {
      for (let count = 0; count < 100; count += 1) yield await nextTurn("secret");
    }
    const server = await serve(
      order,
      (_, response) => send(slowly(), response),
      () => Promise.reject(new Error("The save failed")),
    );

    expect(await receive(server)).toMatchObject({ statusCode: 500, body: "error page" });
  });
});

describe("a held response", () => {
  it.each<[string, (...args: Parameters<RequestHandler>) => unknown]>([
    [
      "next(error)",
      (_request, _response, next) => {
        next(new Error("late"));
      },
    ],
    ["a second send, which throws", (_request, response) => response.send("second")],
    ["destroy", (_request, response) => response.destroy()],
    ["the end of its socket", (request) => request.socket.end()],
    ["server.close()", (request) => (Reflect.get(request.socket, "server") as Server).close()],
  ])("arrives although %s follows it", async (_, after) => {
    const handler: RequestHandler = async (request, response, next) => {
      await nextTurn();
      response.send("first");
      after(request, response, next);
    };

    const server = await serve("none", handler, waiting(10));

    expect(await receive(server)).toMatchObject({ statusCode: 200, body: "first" });
  });

  it.each(["GET", "HEAD"])("stops a stream at the high-water mark for %s", async (method) => {
    const source = chunks(100);
    let seen: unknown[] = [];
    async function prepare(response: ServerResponse): Promise<void> {
      await once(source, "pause");
      const { writableLength, writableHighWaterMark, writableNeedDrain } = response;
      seen = [writableLength < writableHighWaterMark + 100, writableNeedDrain];
    }
    const prepares: Prepare[] = [prepare];
    const server = await serve(
      "none",
      (_, response) => source.pipe(response),
      (response) => prepares.shift()?.(response),
    );

    expect((await receive(server, method)).body).toHaveLength(method === "GET" ? 200_000 : 0);
    expect(seen).toEqual([true, true]);
  });

  it("finishes only after it has been sent", async () => {
    const server = await listen();
    const received = receive(server);
    const [, response] = (await once(server, "request")) as [IncomingMessage, ServerResponse];
    wrap(response, () => undefined, waiting(5));

    response.end(readFileSync(THIS_FILE));

    expect([response.writableEnded, response.writableFinished]).toEqual([true, false]);
    await finished(response);
    expect([response.writableFinished, (await received).statusCode]).toEqual([true, 200]);
  });

  it("shows its state through proxies and an inheriting wrapper, during and after the hold", async () => {
    const server = await listen();
    const received = receive(server);
    const [, response] = (await once(server, "request")) as [IncomingMessage, ServerResponse];
    const views = [
      new Proxy(response, {}),
      new Proxy(Object.create(null) as ServerResponse, {
        get: (_empty, key, view): unknown => Reflect.get(response, key, view),
      }),
      Object.create(response) as ServerResponse,
    ];
    wrap(response, () => undefined, waiting(5));

    response.write("abc");
    response.end();

    for (const view of views)
      expect([view.writableLength, view.writableFinished]).toEqual([3, false]);
    await Promise.all([finished(response), received]);
    for (const view of views)
      expect([view.writableLength, view.writableFinished]).toEqual([0, true]);
  });

  it("fails its writes if the client disconnects, and still saves at the end", async () => {
    const server = await listen();
    const { port } = server.address() as AddressInfo;
    const client = httpRequest({ host: "127.0.0.1", port }).on("error", () => undefined);
    client.end();
    const [, response] = (await once(server, "request")) as [IncomingMessage, ServerResponse];
    const closed = once(response, "close").then(() => nextTurn());
    let saves = 0;
    wrap(
      response,
      () => undefined,
      () => ((saves += 1), closed),
    );
    const before = new Promise((resolve) => response.write("a", resolve));

    client.destroy();
    await once(response, "close");
    const after = new Promise((resolve) => response.write("b", resolve));
    response.end();

    const codes = [codeOf(await before), codeOf(await after)];
    expect([...codes, saves]).toEqual(["ERR_STREAM_DESTROYED", "ERR_STREAM_DESTROYED", 2]);
  });

  it("is uncorked for the error page, although its `uncork` is discarded", async () => {
    const server = await listen((_, response) => {
      function sendErrorPage(): void {
        response.write(`corked: ${response.writableCorked}`);
        response.end();
      }
      wrap(response, sendErrorPage, () => Promise.reject(new Error("The save failed")));
      response.cork();
      response.write("secret");
      response.uncork();
    });

    expect(await receive(server)).toMatchObject({ statusCode: 500, body: "corked: 0" });
  });

  it("passes a failed save to the callback of a discarded write", async () => {
    const failure = new Error("The save failed");
    let written: Promise<unknown> | undefined;
    const server = await serve(
      "none",
      (_, response) => (written = new Promise((resolve) => response.write("a", resolve))),
      () => Promise.reject(failure),
    );

    expect((await receive(server)).body).toBe("error page");
    expect(await written).toBe(failure);
  });
});

it("holds an HTTP/2 response, whose `_header` cannot be assigned", async () => {
  const seen: unknown[] = [];
  const server = createHttp2Server((_request, native) => {
    const response = native as unknown as ServerResponse;
    async function prepare(): Promise<void> {
      await nextTurn();
      seen.push(native.stream.headersSent);
    }
    wrap(response, (error) => seen.push(error), prepare);
    response.end("coat");
    seen.push(response.headersSent, Boolean(Reflect.get(response, "_header")));
  });
  await once(server.listen(0, "127.0.0.1"), "listening");
  const client = connect(`http://127.0.0.1:${(server.address() as AddressInfo).port}`);
  onTestFinished(() => {
    client.destroy();
    server.close();
  });

  const body = await buffer(client.request());

  expect([String(body), ...seen]).toEqual(["coat", true, true, false]);
});
