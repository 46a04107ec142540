// Node cancels the unread body of a result of `fetch` or `clone` when it collects that response.

import { createServer, type RequestListener, type Server } from "node:http";

import { coatcheck } from "@coatcheck/client/fetch";
import { createAdaptorServer } from "@hono/node-server";
import { Hono } from "hono";
import { afterEach, describe, expect, it, onTestFinished } from "vitest";

import { collectGarbage } from "../../kit/process/heap-bytes.ts";
import { eventually } from "../../kit/time/eventually.ts";
import { serve } from "./frameworks/framework.ts";
import { onNode } from "./frameworks/http.ts";
import { openSite } from "./site.ts";

const NATIVE = { Request, Response };
const PAGE = "coat ".repeat(1_000);

type Handler = (request: Request) => Response | Promise<Response>;
/** The work of a middleware outside the adapter, after the handler has returned. */
type Outer = (response: Response) => Response;

// Hono's server replaces both classes, unless it is told not to.
afterEach(() => {
  for (const [name, value] of Object.entries(NATIVE))
    Object.defineProperty(globalThis, name, { value });
});

async function setUp(upstream: RequestListener) {
  const { sessions, browser } = await openSite(onNode);
  await browser.logIn();
  const visitors = { guest: {}, user: { cookie: `__Host-session=${browser.token}` } };
  return { auth: coatcheck(sessions), visitors, upstream: await listen(createServer(upstream)) };
}

async function listen(server: Server): Promise<string> {
  const { port, close } = await serve(server);
  onTestFinished(close);
  return `http://127.0.0.1:${port}`;
}

/** The ways to put the adapter between a handler and an outer middleware that then waits. */
function applications(
  auth: ReturnType<typeof coatcheck>,
  { handler, outer, wait }: { handler: Handler; outer: Outer; wait?: () => Promise<void> },
): Record<string, Handler> {
  function around(inner: Handler): Handler {
    return async (request) => {
      const response = await Promise.resolve(inner(request)).then(outer);
      await wait?.();
      return response;
    };
  }
  const inner = auth.wrap(handler);
  const hono = new Hono()
    .use(async (c, next) => {
      await next();
      const response = outer(c.res);
      c.res = undefined;
      c.res = response;
    })
    .use(auth)
    .get("/", (c) => handler(c.req.raw));
  return {
    middleware: around(hono.fetch),
    wrap: around(inner),
    "wrap of a derived request": around((request) =>
      inner(new Request(request.url, { headers: request.headers })),
    ),
    nested: around(auth.wrap(async (request) => outer(await inner(request)))),
  };
}

describe.for([true, false])("with overrideGlobalObjects: %s", (overrideGlobalObjects) => {
  it("a body is sent whole after a garbage collection in an outer middleware", async () => {
    const { auth, visitors, upstream } = await setUp((_request, response) => response.end(PAGE));
    const handlers: Record<string, Handler> = {
      fetch: () => fetch(upstream),
      clone: () => new Response(PAGE).clone(),
      "clone of fetch": async () => (await fetch(upstream)).clone(),
    };
    const outers: Record<string, Outer> = {
      passes: (response) => response,
      moves: (response) => new Response(response.body, { headers: response.headers }),
    };
    const waiting: (() => void)[] = [];
    function wait(): Promise<void> {
      return new Promise((resolve) => waiting.push(resolve));
    }
    const routes = new Map<string, Handler>();
    for (const [source, handler] of Object.entries(handlers)) {
      for (const [action, outer] of Object.entries(outers)) {
        for (const [style, app] of Object.entries(applications(auth, { handler, outer, wait }))) {
          // This application itself drops both the request and the response of the adapter.
          if (action === "moves" && style === "wrap of a derived request") continue;
          routes.set(`${source}, ${style}, ${action}`, app);
        }
      }
    }
    function route(request: Request) {
      return routes.get(request.headers.get("x-route") ?? "")?.(request);
    }
    const url = await listen(
      createAdaptorServer({ fetch: route, overrideGlobalObjects }) as Server,
    );
    const results = Object.entries(visitors).flatMap(([visitor, headers]) =>
      [...routes.keys()].map(async (name) => {
        const signal = AbortSignal.timeout(60_000);
        const body = await fetch(url, { headers: { ...headers, "x-route": name }, signal })
          .then((response) => response.text())
          .catch(String);
        return body === PAGE ? [] : [`${visitor}, ${name}: ${body.slice(0, 80)}`];
      }),
    );
    await eventually(() => waiting.length === results.length);

    await collectGarbage();
    for (const resume of waiting) resume();

    expect((await Promise.all(results)).flat()).toEqual([]);
  });

  it("the upstream connection of a body that is never sent closes", async () => {
    let [opened, closed] = [0, 0];
    const { auth, visitors, upstream } = await setUp((_request, response) => {
      opened += 1;
      response.on("close", () => (closed += 1)).write(PAGE);
    });
    const apps = applications(auth, {
      handler: () => fetch(upstream),
      outer: () => new Response("replaced"),
    });
    for (const app of Object.values(apps)) {
      const url = await listen(
        createAdaptorServer({ fetch: app, overrideGlobalObjects }) as Server,
      );
      for (const headers of Object.values(visitors))
        expect(await (await fetch(url, { headers })).text()).toBe("replaced");
    }

    await collectGarbage();

    expect(opened).toBe(8);
    await eventually(() => closed === opened);
  });
});
