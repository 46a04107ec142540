import { once } from "node:events";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { type IncomingMessage, request, type Server } from "node:http";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { setImmediate as nextTurn } from "node:timers/promises";

import { coatcheck, type SessionEnv } from "@coatcheck/client/fetch";
import { createAdaptorServer } from "@hono/node-server";
import { serveStatic } from "@hono/node-server/serve-static";
import { type Context, Hono } from "hono";
import { compress } from "hono/compress";
import { afterEach, describe, expect, it, onTestFinished } from "vitest";

import { eventually } from "../../kit/time/eventually.ts";
import { serve } from "./frameworks/framework.ts";
import { onNode } from "./frameworks/http.ts";
import { openSite } from "./site.ts";

const NATIVE = { Request, Response };
const PAGE = "coat ".repeat(1_000);

// Hono's server replaces both classes, unless it is told not to.
afterEach(() => {
  for (const [name, value] of Object.entries(NATIVE))
    Object.defineProperty(globalThis, name, { value });
});

async function logIn() {
  const { sessions, browser } = await openSite(onNode);
  await browser.logIn();
  return { sessions, cookie: `__Host-session=${browser.token}` };
}

async function listen(fetch: Hono["fetch"], overrideGlobalObjects: boolean) {
  const { port, close } = await serve(
    createAdaptorServer({ fetch, overrideGlobalObjects }) as Server,
  );
  onTestFinished(close);
  return async (path: string, headers: Record<string, string>, method = "GET") => {
    const sent = request({ host: "127.0.0.1", port, path, method, headers, agent: false });
    return ((await once(sent.end(), "response")) as [IncomingMessage])[0];
  };
}

const HANDLERS: Record<string, (context: Context) => Response | Promise<Response>> = {
  text: (c) => c.text(PAGE),
  short: (c) => c.text("ok"),
  json: (c) => c.json({ PAGE }, 201),
  prepared: (c) => {
    c.header("x-own", "1");
    return c.html(PAGE);
  },
  bytes: () => new Response(Buffer.from(PAGE)),
  blob: () => new Response(new Blob([PAGE], { type: "text/csv" })),
  form: () => new Response(new URLSearchParams({ PAGE })),
  native: () => new NATIVE.Response(PAGE),
  fetched: () => fetch(`data:text/plain,${PAGE}`),
  cloned: (c) => c.text(PAGE).clone(),
  stream: () => new Response(new Blob([PAGE]).stream()),
  sized: () => new Response(new Blob([PAGE]).stream(), { headers: { "content-length": "5000" } }),
  empty: (c) => c.body(null, 204),
  redirect: () => Response.redirect("https://shop.example/next"),
};

const REQUESTS = [
  ["GET", {}],
  ["HEAD", {}],
  ["GET", { range: "bytes=5-14" }],
  ["GET", { "accept-encoding": "gzip" }],
] as const;

describe.for([true, false])("with overrideGlobalObjects: %s", (override) => {
  it.for(["middleware", "middleware inside compress", "wrap", "wrap without bindings"])(
    "a user's response is framed as it is without the adapter, in %s",
    async (style) => {
      const { sessions, cookie } = await logIn();
      const auth = coatcheck(sessions);
      const root = mkdtempSync(join(tmpdir(), "coatcheck-framing-"));
      onTestFinished(() => {
        rmSync(root, { recursive: true });
      });
      writeFileSync(join(root, "file.txt"), PAGE);
      function application(isGuarded: boolean): Hono["fetch"] {
        const app = new Hono();
        if (style === "middleware inside compress") app.use(compress());
        if (isGuarded && style.startsWith("middleware")) app.use(auth, auth.require());
        if (style !== "middleware inside compress") app.use(compress());
        app.use("/file.txt", serveStatic({ root }));
        for (const [name, handler] of Object.entries(HANDLERS)) app.get(`/${name}`, handler);
        if (!isGuarded || style.startsWith("middleware")) return app.fetch;
        const wrapped = auth.wrap((incoming) => app.fetch(incoming));
        return style === "wrap" ? wrapped : (incoming) => wrapped(incoming);
      }
      async function responses(isGuarded: boolean) {
        const send = await listen(application(isGuarded), override);
        const seen: Record<string, object> = {};
        for (const path of [...Object.keys(HANDLERS), "file.txt"]) {
          for (const [method, headers] of REQUESTS) {
            const response = await send(`/${path}`, { cookie, ...headers }, method);
            const { "cache-control": cacheControl, ...rest } = response.headers;
            expect(cacheControl).toBe(isGuarded ? "no-store" : undefined);
            const body = Buffer.concat(await response.toArray()).toString("latin1");
            const result = { ...rest, date: "", status: response.statusCode, body };
            seen[`${method} ${path} ${Object.keys(headers).join()}`] = result;
          }
        }
        return seen;
      }

      const guarded = await responses(true);

      expect(guarded).toEqual(await responses(false));
      expect(guarded).toMatchObject({
        "GET text ": { "content-length": "5000" },
        "GET text accept-encoding": { "content-encoding": "gzip" },
        "GET file.txt range": { status: 206, "content-length": "10" },
      });
    },
  );

  it.for<[string, () => () => Response]>([
    ["response", () => constant(new Response(null, { status: 204 }))],
    ["immutable response", () => constant(NATIVE.Response.redirect("https://shop.example/"))],
    ["Headers object", () => withHeaders(new Headers({ "x-own": "1" }))],
    ["headers record", () => withHeaders({ "content-type": "text/plain" })],
  ])("a shared %s never passes one user's headers to another", async ([, share]) => {
    const { sessions, cookie } = await logIn();
    const app = new Hono<SessionEnv>().use(coatcheck(sessions));
    const send = await listen(app.fetch, override);
    const respond = share();
    app.get("/", respond).get("/login", async (c) => {
      await c.var.coatcheck.login({ subject: "eve" });
      return respond();
    });
    async function added(path: string, headers: Record<string, string>) {
      const response = (await send(path, headers)).resume();
      return [response.headers["cache-control"], response.headers["set-cookie"]?.length];
    }

    expect(await added("/login", {})).toEqual(["no-store", 1]);
    expect(await added("/", { cookie })).toEqual(["no-store", undefined]);
    expect(await added("/", {})).toEqual([undefined, undefined]);
  });

  it("a string whose headers name no type is sent as plain text", async () => {
    const { sessions, cookie } = await logIn();
    const app = new Hono().use(coatcheck(sessions)).get("/", withHeaders({ "x-own": "1" }));
    const send = await listen(app.fetch, override);

    expect((await send("/", { cookie })).resume().headers["content-type"]).toMatch("text/plain");
  });

  it("an outer middleware reads the handler's status text and body", async () => {
    const { sessions, cookie } = await logIn();
    const app = new Hono()
      .use(async (c, next) => {
        await next();
        c.res = new Response(`${c.res.statusText} ${await c.res.text()}`);
      })
      .use(coatcheck(sessions))
      .get("/", () => new Response("coat", { statusText: "Fine" }));
    const send = await listen(app.fetch, override);

    expect((await (await send("/", { cookie })).toArray()).join("")).toBe("Fine coat");
  });

  it.for(["a revocation", "its own end", "a disconnect"])(
    "a body that has started can follow the session until %s",
    async (ending) => {
      const { sessions, cookie } = await logIn();
      let [follow, finish] = [(): unknown => undefined, (): unknown => undefined];
      const app = new Hono<SessionEnv>().use(coatcheck(sessions).require()).get("/", (c) => {
        function start(stream: ReadableStreamDefaultController) {
          stream.enqueue(Buffer.from("open"));
          finish = stream.close.bind(stream);
          follow = () => {
            c.var.coatcheck.follow().signal.addEventListener("abort", finish);
          };
        }
        return new Response(new ReadableStream({ start }));
      });
      // Without the server's bindings, only the body shows that the request has ended.
      const send = await listen((incoming) => app.fetch(incoming), override);
      const response = await send("/", { cookie });
      await once(response, "data");
      await nextTurn();

      follow();
      expect(sessions.status().followers).toBe(1);
      if (ending === "a revocation") await sessions.revokeSubject("ada");
      else if (ending === "its own end") finish();
      else response.destroy();

      await eventually(() => response.destroyed && sessions.status().followers === 0);
      expect(response.complete).toBe(ending !== "a disconnect");
    },
  );
});

it("keeps the type of a Blob that is stored as @hono/node-server 1.19 does", async () => {
  const { sessions, cookie } = await logIn();
  const blob = new Blob([PAGE], { type: "text/html" });
  const handler = coatcheck(sessions).wrap(() => {
    const [key = ""] = Object.getOwnPropertySymbols(new Response("stored"));
    return Object.assign(new Response(blob), { [key]: [200, blob, undefined] });
  });
  const send = await listen((incoming) => handler(incoming), true);

  expect((await send("/", { cookie })).resume().headers["content-type"]).toBe("text/html");
});

it("releases a follower at the end of another runtime's stream", async () => {
  const { sessions, cookie } = await logIn();
  const stream = new Blob([PAGE]).stream();
  const body = { getReader: () => stream.getReader() };
  const response = await coatcheck(sessions).wrap((_request, caller) => {
    caller.follow();
    return Object.defineProperty(new Response(), "body", { value: body });
  })(new Request("https://shop.example", { headers: { cookie } }));
  expect(sessions.status().followers).toBe(1);

  expect(await response.text()).toBe(PAGE);

  expect(sessions.status().followers).toBe(0);
});

function constant(response: Response): () => Response {
  return () => response;
}

function withHeaders(headers: Headers | Record<string, string>): () => Response {
  return () => new Response("ok", { headers });
}
