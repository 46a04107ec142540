import { IncomingMessage, ServerResponse } from "node:http";
import { Socket } from "node:net";

import type { SessionClient } from "@coatcheck/client";
import { coatcheck as forExpress } from "@coatcheck/client/express";
import { coatcheck as forFastify } from "@coatcheck/client/fastify";
import { coatcheck as forFetch } from "@coatcheck/client/fetch";
import { coatcheck as forNode, type GateOptions, SessionGate } from "@coatcheck/client/http";
import type { Request as ExpressRequest, Response as ExpressResponse } from "express";
import { fastify } from "fastify";
import { Hono } from "hono";
import { describe, expect, it, onTestFinished, vi } from "vitest";

import { warmCache } from "../../kit/clients/sdk.ts";
import { type Framework, serve } from "./frameworks/framework.ts";
import { onNode } from "./frameworks/http.ts";
import { Browser, FRAMEWORKS, openSite, startApplication } from "./site.ts";

/** Returns a client that has cached a user's session. */
async function logIn() {
  const { sessions, browser } = await openSite(onNode);
  await browser.logIn();
  await warmCache(sessions, browser.token);
  const headers = { cookie: `__Host-session=${browser.token}` };
  const request = Object.assign(new IncomingMessage(new Socket()), { method: "GET", headers });
  const { tenantId } = await browser.session();
  return { sessions, headers, tenantId, request, response: new ServerResponse(request) };
}

const REVOKED = { kind: "invalid", outcome: "revoked" } as const;

/** The ways in which applications and their tests replace `validate`. */
const WRAPPERS: Record<string, (sessions: SessionClient, validate: never) => SessionClient> = {
  "a fake": (sessions, validate) => ({ validate, peek: sessions.peek.bind(sessions) }) as never,
  "a derived object": (sessions, value) =>
    Object.create(sessions, { validate: { value } }) as never,
  "a proxy": (sessions, validate) =>
    new Proxy(sessions, {
      get: (target, key) =>
        key === "validate" ? validate : (Reflect.get(target, key) as () => void).bind(target),
    }),
  "a proxy of the method": (sessions, validate) =>
    Object.assign(sessions, {
      validate: new Proxy(Reflect.get(sessions, "validate"), { apply: validate }),
    }),
};

async function visit(framework: Framework, ...setup: [SessionClient, GateOptions<unknown>]) {
  return new Browser([await startApplication(framework, ...setup)]);
}

describe.for(FRAMEWORKS)("on a cache hit, %s", ([, framework]) => {
  it.for(Object.entries(WRAPPERS))("runs the validate of %s", async ([, wrap]) => {
    const { sessions, headers } = await logIn();
    const browser = await visit(
      framework,
      wrap(sessions, (() => Promise.resolve(REVOKED)) as never),
      {},
    );

    expect((await browser.get("user", { headers })).is).toBe("401 revoked");
  });

  it("runs a spy that was added to the client's class after the adapter", async () => {
    const { sessions, headers } = await logIn();
    const browser = await visit(framework, sessions, {});
    expect((await browser.get("user", { headers })).is).toBe("200 ada");

    const spy = vi
      .spyOn(Object.getPrototypeOf(sessions) as SessionClient, "validate")
      .mockResolvedValue(REVOKED);
    onTestFinished(() => {
      spy.mockRestore();
    });

    expect((await browser.get("user", { headers })).is).toBe("401 revoked");
  });

  it("calls each option callback once, before the handler", async () => {
    const { sessions, headers, tenantId } = await logIn();
    const calls: string[] = [];
    function record<Result>(name: string, result: Result) {
      return () => (calls.push(name), result);
    }
    const browser = await visit(framework, sessions, {
      tenantId: record("tenantId", tenantId),
      maxStaleOnErrorMs: record("maxStaleOnErrorMs", 0),
      passive: record("passive", false),
      binding: record("binding", {}),
      guardLogin: record("guardLogin", false),
    });

    await browser.get("user", { headers, handler: record("handler", undefined) });

    expect(calls.join()).toBe("tenantId,maxStaleOnErrorMs,passive,binding,guardLogin,handler");
  });

  it.for<[string, () => object]>([
    ["throws", () => expect.fail("no device")],
    ["misspells a key", () => ({ deviceID: "phone" })],
  ])("does not run the handler if the binding callback %s", async ([, binding]) => {
    const { sessions, headers } = await logIn();
    const handler = vi.fn();
    const browser = await visit(framework, sessions, { binding });

    expect((await browser.get("user", { headers, handler })).is).toBe("500");
    expect(handler).not.toHaveBeenCalled();
  });
});

describe("on a cache hit", () => {
  it("Express's middleware and guard do not wait", async () => {
    const { sessions, request, response } = await logIn();
    const auth = forExpress(sessions);
    const next = vi.fn();

    for (const middleware of [auth, auth.require(), auth.require({ minAal: 0 })])
      middleware(request as ExpressRequest, response as ExpressResponse, next);

    expect(next.mock.calls).toEqual([[], [], []]);
  });

  it.for(["/own", "/raw", "/head"])("Fastify keeps the Cache-Control of %s", async (url) => {
    const { sessions, headers } = await logIn();
    const app = fastify();
    await app.register(forFastify(sessions));
    app.get("/own", (_request, reply) => reply.header("Cache-Control", "private").send("page"));
    app.get("/raw", (_request, reply) => {
      reply.raw.setHeader("Cache-Control", "private");
      return "page";
    });
    app.get("/head", (_request, reply) => {
      reply
        .hijack()
        .raw.writeHead(200, Object.freeze({ "Cache-Control": "private" }))
        .end();
    });
    await app.ready();
    const served = await serve(app.server);
    onTestFinished(served.close);

    const page = await fetch(`http://127.0.0.1:${served.port}${url}`, { headers });

    expect(page.headers.get("cache-control")).toBe("private");
  });

  it("Fastify's onResponse hook sees the Cache-Control that the plugin added", async () => {
    const { sessions, headers } = await logIn();
    const app = fastify();
    await app.register(forFastify(sessions));
    const seen = new Promise((resolve) => {
      app.addHook("onResponse", (_request, reply, done) => {
        resolve(reply.getHeaders());
        done();
      });
    });

    await app.get("/", () => "page").inject({ url: "/", headers });

    expect(await seen).toMatchObject({ "cache-control": "no-store", "content-length": "4" });
  });

  it("Hono's guard accepts a handler that returns nothing", async () => {
    const { sessions, headers } = await logIn();
    const auth = forFetch(sessions);
    const app = new Hono().use(auth).get("/", auth.require(), () => undefined as never);

    expect((await app.request("/", { headers })).status).toBe(200);
  });

  it("the public functions return promises, which reject instead of throwing", async () => {
    const { sessions, request, response, headers } = await logIn();
    const incoming = {
      native: request,
      method: "GET",
      ipAddress: undefined,
      header: (name: string) => (name === "cookie" ? headers.cookie : undefined),
      onEnd: () => undefined,
    };
    function callAll(options: GateOptions<unknown>): Promise<unknown>[] {
      return [
        new SessionGate(sessions, options).open(incoming),
        forNode(sessions, options).open(request, response),
        forNode(sessions, options).check(request, response),
        forFetch(sessions, options).wrap(() => new Response())(new Request("https://shop.example")),
      ];
    }

    for (const call of callAll({})) expect(call).toBeInstanceOf(Promise);
    const failed = await Promise.allSettled(callAll({ binding: () => expect.fail("no device") }));
    expect(failed.map(({ status }) => status)).toEqual(Array(4).fill("rejected"));
  });

  it("a login has the peer's address although the handler has closed the connection", async () => {
    const { sessions, request, response } = await logIn();
    let address: string | undefined = "192.0.2.7";
    Object.defineProperty(request.socket, "remoteAddress", { get: () => address });
    const caller = await forNode(sessions).open(request, response);

    address = undefined;

    expect((await caller?.login({ subject: "eve" }))?.session.device.ipAddress).toBe("192.0.2.7");
  });
});
