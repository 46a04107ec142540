// A logout that only clears the session cookie, which is enough under express-session.

import { once } from "node:events";
import { createRequire } from "node:module";

import { session, type SessionOptions } from "@coatcheck/client/express-session";
import type express5 from "express";
import type { Request, Response } from "express";
import { describe, expect, it, onTestFinished, vi } from "vitest";

import { prepareOutage } from "../web/outage.ts";
import { type Routes, startApplication } from "./application.ts";
import { call, collectWarnings, openMigration, openShop, pause } from "./shop.ts";
import { Visitor } from "./visitor.ts";

type Handler = (response: Response, request: Request) => unknown;

const OLD = "connect.sid";
const NEW = "__Host-session";
const CLEARED = `${OLD}=; Path=/; Max-Age=0`;

function subject(values: Record<string, unknown>): unknown {
  return values["userId"] ?? (values["passport"] as { user?: number } | undefined)?.user;
}

/** Serves a handler at `/leave` and `/auth/leave`, and ends its response if it has not. */
function leaving(handler: Handler): Routes {
  return (app) => {
    app.get(["/leave", "/auth/leave"], async (request, response) => {
      await handler(response, request);
      if (!response.headersSent) response.end();
    });
  };
}

function clear(response: Response): Response {
  return response.clearCookie(OLD);
}

function logOut(request: Request): Promise<unknown> {
  return new Promise((resolve) => {
    request.logout(resolve);
  });
}

/** Logs in, and returns the session's state as of the moment when the handler's headers arrive. */
async function leave(handler: Handler, options: SessionOptions = {}, path = "/leave") {
  const warnings = collectWarnings();
  const shop = await openShop({ subject, ...options }, leaving(handler));
  const { visitor, sessions } = shop;
  await visitor.logIn(7);
  await visitor.open("/set?cart=hat");
  const [{ sessionId } = { sessionId: "" }] = (await sessions.list("7")).sessions;
  const { status } = await visitor.send(path);
  return { ...shop, warnings, status, state: (await sessions.get(sessionId)).state };
}

describe("a response that clears the session cookie", () => {
  it.for<[string, Handler, SessionOptions?]>([
    ["clearCookie", clear],
    ["options", (r) => r.clearCookie(OLD, { path: "/", httpOnly: true, secure: true })],
    ["a redirect", (r) => clear(r).status(302).location("/")],
    ["maxAge 0", (r) => r.cookie(OLD, "s:id.signature", { maxAge: 0 })],
    ["a past expiry", (r) => r.cookie(OLD, "s:id.signature", { expires: new Date(0) })],
    ["an empty value", (r) => r.cookie(OLD, "")],
    ["a placeholder", (r) => r.cookie(OLD, "none", { maxAge: 10_000 })],
    ["setHeader without a path", (r) => r.setHeader("Set-Cookie", `${OLD}=; max-age=-1`)],
    ["append", (r) => r.append("Set-Cookie", ["a=b", CLEARED, "c=d"])],
    ["writeHead with an object", (r) => r.writeHead(302, { "Set-Cookie": CLEARED }).end()],
    ["writeHead with a list", (r) => r.writeHead(200, "Bye", ["Set-Cookie", CLEARED]).end()],
    ["writeHead with pairs", (r) => r.writeHead(200, [["Set-Cookie", CLEARED]]).end()],
    ["a stream", (r) => clear(r).write("bye")],
    ["Clear-Site-Data", (r) => r.set("Clear-Site-Data", '"cache", "cookies"')],
    ["Clear-Site-Data for everything", (r) => r.set("Clear-Site-Data", '"*"')],
    ["the new name", (r) => r.clearCookie(NEW)],
    ["a name", (r) => r.clearCookie("sid"), { name: "sid" }],
    ["exactName", (r) => r.clearCookie("sid"), { name: "sid", exactName: true }],
    ["rolling", clear, { rolling: true, cookie: { maxAge: 60_000 } }],
    ["its path", (r) => r.clearCookie(OLD, { path: "/app" }), { cookie: { path: "/app" } }],
    [
      "its domain",
      (r) => r.clearCookie(OLD, { domain: ".Shop.example" }),
      { cookie: { domain: "shop.example" } },
    ],
    ["a flash message", (r, request) => [request.flash("error", "Bye"), clear(r)]],
    ["a removed user", (r, { session }) => [Object.assign(session, { passport: null }), clear(r)]],
    ["an unset session", (r, request) => [Object.assign(request, { session: null }), clear(r)]],
    ["an unsavable value", (r, { session }) => [Object.assign(session, { cart: 1n }), clear(r)]],
    ["an earlier save", (r, request) => call(request, "save").then(() => clear(r))],
    ["a later save", (r, request) => [clear(r).write("bye"), request.session.save(), r.end()]],
    ["destroy", (r, request) => call(request, "destroy").then(() => clear(r))],
    [
      "a rotation",
      (r, { coatcheck }) => coatcheck.rotate({ trigger: "periodic" }).then(() => clear(r)),
    ],
  ])("logs out with %s", async ([, handler, options]) => {
    const { visitor, status, state } = await leave(handler, options);

    expect([status < 400, state]).toEqual([true, "revoked"]);
    const cookies = await visitor.jar.getCookies("https://shop.example");
    expect(cookies.filter(({ value }) => value.startsWith("cc1_"))).toEqual([]);
  });

  it.for<[string, Handler, SessionOptions?]>([
    ["another cookie", (r) => r.clearCookie(`${OLD}2`)],
    ["another path", (r) => r.clearCookie(OLD, { path: "/auth" })],
    ["the path of its directory", (r) => r.setHeader("Set-Cookie", `${OLD}=; Max-Age=0`)],
    ["another domain", (r) => r.clearCookie(OLD, { domain: "shop.example" })],
    ["no domain", clear, { cookie: { domain: "shop.example" } }],
    ["the default name", clear, { name: "sid" }],
    ["a later renewal", (r) => clear(r).cookie(OLD, "s:id.signature", { maxAge: 60_000 })],
    ["a copy of a missing cookie", (r) => r.cookie(OLD, undefined, { maxAge: 60_000 })],
    ["only the cache", (r) => r.set("Clear-Site-Data", '"cache"')],
  ])("is no logout with %s", async ([, handler, options]) => {
    const { visitor, state } = await leave(handler, options, "/auth/leave");

    expect([state, (await visitor.open()).user]).toEqual(["active", { id: 7 }]);
  });

  it("logs out on Express 4, whose clearCookie keeps a maxAge", async () => {
    const { visitor, sessions } = await openShop({ subject });
    await visitor.logIn(7);
    const express4 = createRequire(import.meta.url)("express4") as typeof express5;
    const server = express4()
      .use(session(sessions, { subject }), (_request, response) => {
        response.clearCookie(OLD, { maxAge: 60_000, domain: "localhost" }).end();
      })
      .listen(0, "127.0.0.1");
    await once(server, "listening");
    onTestFinished(() => {
      server.close().closeAllConnections();
    });
    const { port } = server.address() as { port: number };

    await fetch(`http://127.0.0.1:${port}`, { headers: { cookie: `${NEW}=${visitor.token}` } });

    expect((await sessions.list("7")).sessions).toEqual([]);
  });

  it("keeps the message of the session that follows Passport's logout", async () => {
    const { visitor, state, warnings } = await leave(async (response, request) => {
      await logOut(request);
      request.flash("error", "Bye");
      clear(response);
    });

    const { user, cart, errors } = await visitor.open();
    expect([state, user, cart, errors]).toEqual(["revoked", undefined, undefined, ["Bye"]]);
    expect(warnings).toEqual([]);
  });

  it("warns once, so that code which only tidies the old cookie can be found", async () => {
    const { visitor, warnings } = await leave(clear);
    visitor.instances = visitor.instances.slice(0, 1);
    for (const id of [8, 9]) await visitor.logIn(id).then(() => visitor.send("/leave"));

    expect(warnings).toEqual([expect.stringContaining("remove any code that only tidies")]);
  });

  it("clears a cookie that the browser has withheld", async () => {
    const { visitor } = await openShop({ subject }, leaving(clear));
    await visitor.logIn(7);

    await visitor.send("/leave", { headers: { cookie: "", "sec-fetch-site": "cross-site" } });

    expect(visitor.token).toBeUndefined();
  });

  it("leaves the session of a bearer token alone", async () => {
    const { visitor, stored } = await openShop({ subject }, leaving(clear));
    await visitor.logIn(7);

    await visitor.send("/leave", { headers: { authorization: `Bearer ${visitor.token}` } });

    expect((await stored()).state).toBe("active");
  });
});

describe("a login that clears the old cookie", () => {
  const logins: Record<string, (request: Request) => unknown> = {
    "an assignment": ({ session }) => (session.userId = 8),
    "a save": (request) => [(request.session.userId = 8), call(request, "save")][1],
    "a new id": (request) => call(request, "regenerate").then(() => (request.session.userId = 8)),
    "coatcheck.login": ({ coatcheck }) => coatcheck.login({ subject: "8" }),
  };

  it.for(Object.keys(logins))("stays logged in after %s", async (name) => {
    const routes = leaving((response, request) => [clear(response), logins[name]?.(request)][1]);
    const { visitor, stored } = await openShop({ subject }, routes);

    for (const before of ["/", "/set?cart=hat", "/set?userId=7"]) {
      await visitor.jar.removeAllCookies();
      await visitor.open(before);
      await visitor.send("/leave");
      expect(await stored()).toMatchObject({ subject: "8", state: "active" });
    }
  });

  it("stays logged in as the same user with a new id", async () => {
    const { visitor } = await leave(async (response, request) => {
      await call(request, "regenerate");
      Object.assign(request.session, { passport: { user: 7 } });
      clear(response);
    });

    expect((await visitor.open()).user).toEqual({ id: 7 });
  });
});

describe("a session from the old store", () => {
  it.for(["has moved", "moves in that request"])("ends everywhere if it %s", async (when) => {
    collectWarnings();
    const migration = await openMigration({ subject }, leaving(clear));
    const { visitor, sessions, old, current, at } = migration;
    await visitor.logIn(7);
    if (when === "has moved") await at(current);
    const copy = visitor.copy();
    visitor.instances = [current];

    await visitor.send("/leave");

    expect([visitor.token, visitor.cookie(OLD)]).toEqual([undefined, undefined]);
    expect((await sessions.list("7")).sessions).toEqual([]);
    expect((await at(old, "/", copy)).user).toBeUndefined();
    expect((await at(current, "/", copy)).user).toBeUndefined();
  });

  it("survives the adapter's own clearing in a streamed response", async () => {
    const { handler, reached, release } = pause();
    const { visitor, start, stored, current, at } = await openMigration({ subject }, (app) => {
      app.get("/stream", (_request, response, next) => {
        response.write("a");
        next();
      });
      app.get("/stream", handler, (_request, response) => response.end());
    });
    await visitor.logIn(7);
    await at(current, "/", visitor.copy());
    visitor.instances = [await start({ subject, secret: "old" })];

    const response = await visitor.send("/stream");
    await reached;
    release();
    await response.text();

    expect([visitor.cookie(OLD), (await stored()).state]).toEqual([undefined, "active"]);
  });

  it("fails the logout if its old record cannot be destroyed", async () => {
    const { visitor, oldStore, current } = await openMigration({ subject }, leaving(clear));
    await visitor.logIn(7);
    visitor.instances = [current];
    vi.spyOn(oldStore, "destroy").mockImplementation((_id, done) => done?.(new Error("down")));

    expect(await visitor.read("/leave")).toBe("500 error: down");
  });
});

describe.for(["before the request", "during the request"])("an outage %s", (when) => {
  it.for<[string, Handler]>([
    ["alone", clear],
    ["after an ignored error", (r, request) => logOut(request).then(() => clear(r))],
    ["after a failed destroy", (r, request) => call(request, "destroy").catch(() => clear(r))],
  ])("fails a clearing %s, which the user can repeat", async ([, handler]) => {
    collectWarnings();
    const { sessions, clock, begin, end } = await prepareOutage();
    let interrupt = when === "during the request";
    const routes = leaving(async (response, request) => {
      if (interrupt) await begin(visitor.token);
      await handler(response, request);
    });
    const middleware = session(sessions, { subject, clock, maxStaleOnErrorMs: 120_000 });
    const visitor = new Visitor([await startApplication(middleware, routes)]);
    await visitor.logIn(7);
    if (!interrupt) await begin(visitor.token);

    const { status } = await visitor.send("/leave");
    expect([status, visitor.token === undefined]).toEqual([503, false]);

    end();
    interrupt = false;
    await clock.advance(4_000);
    expect((await visitor.send("/leave")).status).toBe(200);
    expect((await sessions.list("7")).sessions).toEqual([]);
  });
});
