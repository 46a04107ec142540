// The default origin check, which applies to the requests that carry a session cookie.

import type { Server } from "node:http";
import { createRequire } from "node:module";
import type { AddressInfo } from "node:net";

import { relayFormPost, session, type SessionOptions } from "@coatcheck/client/express-session";
import express, { type Request, type RequestHandler } from "express";
import { Server as SocketServer } from "socket.io";
import { io as dial } from "socket.io-client";
import { describe, expect, it, onTestFinished } from "vitest";
import { WebSocket, WebSocketServer } from "ws";

import { type Routes, startApplication } from "./application.ts";
import { collectWarnings, openMigration, openShop } from "./shop.ts";
import { Visitor } from "./visitor.ts";

const BLOG = "https://blog.shop.example";
const SIBLING = { origin: BLOG, "sec-fetch-site": "same-site" };
const PROVIDER = { origin: "https://id.example", "sec-fetch-site": "cross-site" };

function subject(values: Record<string, unknown>): unknown {
  return (values["passport"] as { user?: number } | undefined)?.user;
}

const routes: Routes = (app) => {
  app.all(["/pay", "/callback"], (request, response) => response.json(request.user ?? "guest"));
};

function hostOf(server: Server | undefined): string {
  return `127.0.0.1:${(server?.address() as AddressInfo).port}`;
}

async function post(visitor: Visitor, headers: object, path = "/pay"): Promise<unknown> {
  const response = await visitor.send(path, { method: "POST", headers });
  return response.ok ? await response.json() : response.status;
}

/** Starts one instance with a logged-in user. `before` runs ahead of the session middleware. */
async function start(options: SessionOptions = {}, ...before: RequestHandler[]) {
  const warnings = collectWarnings();
  const { sessions } = await openShop({ subject });
  const middleware = session(sessions, { subject, ...options });
  const server = await startApplication(express.Router().use(...before, middleware), routes);
  const visitor = new Visitor([server]);
  await visitor.logIn(7);
  return { visitor, server, middleware, warnings, cookie: `__Host-session=${visitor.token}` };
}

describe("a form", () => {
  it.for<[string, object]>([
    ["a sibling origin", SIBLING],
    ["another site", PROVIDER],
    ["another port of a host without Sec-Fetch-Site", { origin: "http://127.0.0.1:5173" }],
    ["a sandboxed frame", { origin: "null" }],
  ])("from %s cannot act as the user", async ([, headers]) => {
    expect(await post((await start()).visitor, headers)).toBe(403);
  });

  it("passes from the site itself, through a proxy that rewrites Host, and from a script", async () => {
    const { visitor, server, warnings } = await start();
    const proxied = { origin: "https://shop.example", "sec-fetch-site": "same-origin" };

    for (const headers of [{ origin: `http://${hostOf(server)}` }, proxied, {}])
      expect(await post(visitor, headers)).toEqual({ id: 7 });
    expect((await visitor.send("/pay", { headers: SIBLING })).status).toBe(200);
    expect(warnings).toEqual([]);
  });

  it("passes without a session cookie, unless csrf is set", async () => {
    const callback = { ...PROVIDER, cookie: "theme=dark; xconnect.sid=1" };

    expect(await post((await start()).visitor, callback)).toBe("guest");
    expect(await post((await start({ csrf: {} })).visitor, callback)).toBe(403);
  });

  it.for([undefined, "sid"])("is refused with only the old cookie, named %s", async (name) => {
    collectWarnings();
    const { visitor, current, sessions } = await openMigration({ subject, name }, routes);
    await visitor.logIn(7);
    visitor.instances = [current];

    expect(await post(visitor, SIBLING)).toBe(403);
    expect((await sessions.list("7")).sessions).toEqual([]);
  });

  it.for(["http", "https"])('is refused with the %s cookie of secure: "auto"', async (protocol) => {
    const { visitor } = await start({ cookie: { secure: "auto" }, proxy: true });
    const headers = { "x-forwarded-proto": protocol };
    await visitor.jar.removeAllCookies();
    await visitor.send("/login?username=7&password=right", { headers });

    expect(await post(visitor, headers)).toEqual({ id: 7 });
    expect(await post(visitor, { ...headers, ...SIBLING })).toBe(403);
  });

  it.for(["GET", "DELETE"])("is refused if method-override makes it a %s", async (method) => {
    const { visitor } = await start({}, (request, _response, next) => {
      Object.assign(request, { originalMethod: request.method });
      if (request.method === "POST") request.method = method;
      next();
    });

    expect([await post(visitor, SIBLING), await post(visitor, {})]).toEqual([403, { id: 7 }]);
  });

  it("passes through relayFormPost", async () => {
    const { visitor } = await start({}, express.Router().post("/callback", relayFormPost));
    const form = { "content-type": "application/x-www-form-urlencoded" };

    const headers = { ...form, ...PROVIDER };
    const page = await visitor.send("/callback", { method: "POST", headers });

    expect(await page.text()).toContain("coatcheck_relayed");
    const repeated = { ...form, "sec-fetch-site": "same-origin" };
    expect(await post(visitor, repeated, "/callback")).toEqual({ id: 7 });
  });
});

describe("a refusal", () => {
  it("names the options, as does one warning", async () => {
    const { visitor, warnings } = await start();

    const response = await visitor.send("/pay", { method: "POST", headers: SIBLING });
    await post(visitor, PROVIDER);

    expect(await response.text()).toContain("csrf.trustedOrigins");
    expect(warnings).toEqual([expect.stringMatching(/trustedOrigins.*csrf\.exempt/)]);
    expect(warnings[0]).toContain(BLOG);
  });

  it("names the referrer policy that hides a form's origin", async () => {
    const { visitor, warnings } = await start();

    await post(visitor, { origin: "null" });

    expect(warnings).toEqual([expect.stringContaining("Referrer-Policy: no-referrer")]);
  });

  it.for([`${BLOG}\u009B2J`, `https://${"a".repeat(5_000)}`])(
    "does not log a hostile origin",
    async (origin) => {
      const { visitor, warnings } = await start();

      await post(visitor, { origin });

      expect(warnings).toEqual([expect.stringMatching(/^[ -~]{1,600}$/)]);
    },
  );

  it("ends with the options that the warning shows", async () => {
    const { visitor } = await start({
      cookie: { sameSite: "none" },
      csrf: { trustedOrigins: [BLOG], exempt: (request) => request.path === "/callback" },
    });

    expect(await post(visitor, SIBLING)).toEqual({ id: 7 });
    expect(await post(visitor, PROVIDER, "/callback")).toEqual({ id: 7 });
    expect(await post(visitor, { ...PROVIDER, cookie: "" }, "/callback")).toBe("guest");
    expect(await post(visitor, PROVIDER)).toBe(403);
  });
});

/** Returns the first message of a Socket.IO connection, or "refused". */
function greeting(server: Server, transport: string, extraHeaders: Record<string, string>) {
  const options = { transports: [transport], extraHeaders, forceNew: true, reconnection: false };
  const client = dial(`http://${hostOf(server)}`, options);
  onTestFinished(() => {
    client.close();
  });
  return new Promise((resolve) => {
    client.on("user", resolve).on("connect_error", () => {
      resolve("refused");
    });
  });
}

describe.for(["polling", "websocket"])("Socket.IO over %s", (transport) => {
  it.for(["io.engine.use", "express-socket.io-session"])(
    "shows the user only to the site and its trusted origins with %s",
    async (way) => {
      const { server, middleware, cookie, warnings } = await start();
      const trusting = await start({ csrf: { trustedOrigins: [BLOG] } });
      const share = createRequire(import.meta.url)("express-socket.io-session") as (
        shared: unknown,
      ) => () => void;
      for (const each of [{ server, middleware }, trusting]) {
        const io = new SocketServer(each.server);
        if (way === "io.engine.use") io.engine.use(each.middleware);
        else io.use(share(each.middleware));
        io.on("connection", (socket) => {
          const holder = way === "io.engine.use" ? socket.request : socket.handshake;
          socket.emit("user", subject((holder as Request).session as never) ?? "guest");
        });
      }

      const own = `http://${hostOf(server)}`;
      expect(await greeting(server, transport, { cookie, origin: own })).toBe(7);
      expect(await greeting(server, transport, { origin: BLOG })).toBe("guest");
      expect(await greeting(server, transport, { cookie, origin: BLOG })).toBe(
        way === "io.engine.use" ? "refused" : "guest",
      );
      expect([...warnings, ...trusting.warnings].join()).toContain("trustedOrigins");
      const trusted = { cookie: trusting.cookie, origin: BLOG };
      expect(await greeting(trusting.server, transport, trusted)).toBe(7);
    },
  );
});

it("refuses a sibling's WebSocket, and the site's own behind a rewritten Host until it is trusted", async () => {
  async function opens(origin: string, options?: SessionOptions): Promise<boolean> {
    const { server, middleware, cookie } = await start(options);
    new WebSocketServer({
      server,
      verifyClient: ({ req }, done) => {
        middleware(req, {} as never, (error) => {
          done(error === undefined);
        });
      },
    }).on("connection", (socket) => {
      socket.close();
    });
    const socket = new WebSocket(`ws://${hostOf(server)}`, { origin, headers: { cookie } });
    return await new Promise((resolve) => {
      socket.on("error", () => undefined);
      socket.on("close", (code) => {
        resolve(code !== 1006);
      });
    });
  }
  const site = "https://shop.example";

  expect([await opens(BLOG), await opens(site)]).toEqual([false, false]);
  expect(await opens(site, { csrf: { trustedOrigins: [site] } })).toBe(true);
});
