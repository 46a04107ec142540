import { Readable } from "node:stream";

import { session } from "@coatcheck/client/express-session";
import compression from "compression";
import type { RequestHandler } from "express";
import { describe, expect, it } from "vitest";

import { connect } from "../web/site.ts";
import { startApplication } from "./application.ts";
import { openShop } from "./shop.ts";
import { Visitor } from "./visitor.ts";

const TEXT = "coat ".repeat(40_000);

const RESPONSES: [string, RequestHandler][] = [
  ["send", (_request, response) => response.send(TEXT)],
  [
    "writeHead",
    (_request, response) => response.writeHead(200, { "content-type": "text/plain" }).end(TEXT),
  ],
  [
    "flushHeaders",
    (_request, response) => {
      response.type("text").flushHeaders();
      response.end(TEXT);
    },
  ],
  [
    "a stream",
    (_request, response) =>
      Readable.from([TEXT.slice(0, 100_000), TEXT.slice(100_000)]).pipe(response.type("text")),
  ],
  ["two ends", (_request, response) => response.send(TEXT).end("more")],
];

/** Serves a route that stores its query in the session before it responds. */
async function serve(isCompressed: boolean, respond: RequestHandler) {
  return await openShop({}, (app) => {
    if (isCompressed) app.use(compression());
    app.get("/page", (request, response, next) => {
      request.session.cart = "x".repeat(Number(request.query["size"]));
      void respond(request, response, next);
    });
  });
}

describe.each([false, true])("with compression: %s", (isCompressed) => {
  it.each(RESPONSES)("saves the session before a response by %s", async (_name, respond) => {
    const { visitor } = await serve(isCompressed, respond);

    const response = await visitor.send("/page?size=1");

    expect(response.headers.get("content-encoding") !== null).toBe(isCompressed);
    expect((await response.text()) === TEXT).toBe(true);
    expect(await visitor.open()).toMatchObject({ cart: "x" });
  });

  it.each(RESPONSES)("replaces a response by %s if the save fails", async (_name, respond) => {
    const { visitor } = await serve(isCompressed, respond);

    expect((await visitor.read("/page?size=70000")).slice(0, 400)).toMatch(
      /^500 error: .*within 64 attributes and 24576 bytes/,
    );
  });
});

it("responds with 503 and no redirect if the authority is unreachable", async () => {
  const { visitor, authority } = await openShop();
  await authority.close();

  const response = await visitor.send("/set?cart=coat");

  expect([response.status, response.headers.get("location")]).toEqual([503, null]);
});

it("passes a value that JSON cannot encode to the error handler", async () => {
  const { visitor } = await serve(false, (request, response) => {
    request.session.theme = 1n;
    response.end();
  });

  expect(await visitor.read("/page")).toMatch(/^500 error: .*BigInt/);
});

it("passes the failure of a save without a callback to the error handler", async () => {
  const { visitor } = await serve(false, (request, response) => {
    request.session.save();
    response.end();
  });

  expect(await visitor.read("/page?size=70000")).toMatch(
    /^500 error: .*within 64 attributes and 24576 bytes/,
  );
});

it("saves a change that follows the headers, and aborts the response if that fails", async () => {
  const { visitor } = await serve(false, (request, response) => {
    response.write("a", () => {
      request.session.theme = "x".repeat(Number(request.query["late"]));
      response.end("b");
    });
  });

  expect(await visitor.read("/page?late=1")).toBe("200 ab");
  await expect(visitor.read("/page?late=70000")).rejects.toThrow("terminated");

  expect(await visitor.copy().open()).toMatchObject({ cart: "" });
});

it("treats the headers as sent while it waits", async () => {
  const seen: unknown[] = [];
  const { visitor } = await serve(false, (_request, response) => {
    response.send("first");
    seen.push(response.headersSent);
    try {
      response.status(404).send("second, and longer");
    } catch (error) {
      seen.push(Reflect.get(error as object, "code"));
    }
  });

  expect(await visitor.read("/page")).toBe("200 first");
  expect(seen).toEqual([true, "ERR_HTTP_HEADERS_SENT"]);
});

it("lets server-sent events through compression although it sets a cookie", async () => {
  const { visitor } = await serve(true, (_request, response) => {
    response.writeHead(200, {
      "content-type": "text/event-stream",
      "cache-control": "no-transform",
    });
    response.write("data: 1\n\n");
  });

  const { headers, body } = await visitor.send("/page");

  expect([headers.get("cache-control"), headers.get("content-encoding")]).toEqual([
    "no-store, no-transform",
    null,
  ]);
  expect((await body?.pipeThrough(new TextDecoderStream()).getReader().read())?.value).toBe(
    "data: 1\n\n",
  );
});

it.each(["/", "/set?cart=coat"])(
  "sends the body of %s if earlier middleware ends with a write",
  async (path) => {
    const { authority } = await openShop();
    const middleware = session(connect(authority.address), {
      subject: "passport",
      saveUninitialized: false,
    });
    const server = await startApplication((request, response, next) => {
      const end = response.end.bind(response);
      response.end = (chunk: unknown) => {
        response.write(chunk);
        return end();
      };
      response.setHeader("connection", "close");
      middleware(request, response, next);
    });

    expect(await new Visitor([server]).read(path)).toMatch(/^(?:200 \{"errors"|302 Found)/);
  },
);
