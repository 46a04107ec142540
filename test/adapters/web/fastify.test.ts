// Runs the code of docs/sdk/fastify.md on Fastify.

import { PassThrough } from "node:stream";
import { text } from "node:stream/consumers";

import * as adapter from "@coatcheck/client/fastify";
import { fastify, type FastifyInstance } from "fastify";
import { describe, expect, it, onTestFinished } from "vitest";

import { onNode } from "./frameworks/http.ts";
import { recipe, runModule } from "./manual.ts";
import { openSite } from "./site.ts";

/** @fastify/session 11.1.3 set this cookie, with this secret. */
const OLD = {
  secret: "a secret with at least 32 characters",
  id: "TOweuxdH7zpzkMhKbl_oexawmQGleYQB",
  cookie: "sessionId=TOweuxdH7zpzkMhKbl_oexawmQGleYQB.rfk4IuRCtFFFOTcYxMacgNiTg7o16GwEjTW+nau1YVE",
};

const CROSS_ORIGIN = { origin: "https://other.example" };

/** Runs one block of the page. `prepare` registers hooks and routes before it. */
async function start(file: string, prepare?: (app: FastifyInstance) => unknown) {
  const { sessions } = await openSite(onNode);
  const logged: unknown[] = [];
  function write(line: string): void {
    const { user } = JSON.parse(line) as { user?: string };
    if (user !== undefined) logged.push(user);
  }
  const app = fastify({ logger: { stream: { write } } });
  onTestFinished(() => app.close());
  await prepare?.(app);
  await runModule(recipe(file, "fastify.md"), {
    app,
    sessions,
    secret: OLD.secret,
    require: () => adapter,
  });

  /** `is` holds the status, and the body or the code of the refusal. */
  async function send(route: string, cookie = "", headers = {}) {
    const [method, url] = route.split(" ") as ["GET" | "POST", string];
    const response = await app.inject({ method, url, headers: { cookie, ...headers } });
    const { statusCode, body, cookies } = response;
    return {
      is: `${statusCode} ${statusCode === 200 ? body : response.json<{ code: string }>().code}`,
      cookie: cookies.map(({ name, value }) => `${name}=${value}`).join("; "),
    };
  }
  const { token } = await sessions.create({ subject: "ada" });
  return { app, sessions, send, logged, ada: `__Host-session=${token.reveal()}` };
}

it("serves a guarded route until the session is revoked", async () => {
  const { sessions, send, ada } = await start("sessions.ts");

  expect((await send("GET /me")).is).toBe("401 no-token");
  expect((await send("GET /me", ada)).is).toBe("200 ada");
  await sessions.revokeSubject("ada");
  expect((await send("GET /me", ada)).is).toBe("401 revoked");
});

describe("hooks", () => {
  it("have the session in preHandler, but not in onRequest or preParsing", async () => {
    const { app, send, logged, ada } = await start("hooks.ts");
    const seen: unknown[] = [];
    app.addHook("onRequest", (request, _reply, done) => {
      seen.push(request.coatcheck);
      done();
    });
    app.addHook("preParsing", (request, _reply, payload) => {
      seen.push(request.coatcheck);
      return Promise.resolve(payload);
    });
    app.get("/", () => "home");

    expect((await send("GET /", ada)).is).toBe("200 home");
    expect(seen).toEqual([undefined, undefined]);
    expect(logged).toEqual(["ada"]);
  });

  it("have the session after require() in onRequest, which needs no body to refuse", async () => {
    const { app, send, ada } = await start("hooks.ts");
    const seen: unknown[] = [];
    app.addHook("preParsing", (request, _reply, payload) => {
      seen.push(request.coatcheck.session?.subject);
      return Promise.resolve(payload);
    });

    const unfinished = await app.inject({
      method: "POST",
      url: "/upload",
      headers: { "content-type": "text/plain", "content-length": "1" },
      payload: new PassThrough(),
    });
    expect(unfinished.statusCode).toBe(401);
    expect((await send("POST /upload", ada)).is).toBe("200 stored");
    expect(seen).toEqual(["ada"]);
  });
});

describe("a public route", () => {
  it("is not exempt because it or its scope was registered first", async () => {
    const { app, sessions, send, ada } = await start("sessions.ts", async (root) => {
      root.all("/early", () => "early");
      await root.register((child, _options, done) => {
        child.all("/child", () => "child");
        done();
      });
    });
    app.addHook("preHandler", adapter.coatcheck(sessions).require());

    for (const path of ["/early", "/child"]) {
      expect((await send(`POST ${path}`, ada, CROSS_ORIGIN)).is).toBe("403 cross-origin");
      expect((await send(`GET ${path}`)).is).toBe("401 no-token");
    }
  });

  it("is exempt outside the scope of the plugin, or of require()", async () => {
    const { sessions, send, ada } = await start("scopes.ts");

    expect((await send("GET /")).is).toBe("200 Hello, guest");
    const { token } = await sessions.create({ anonymous: true });
    expect((await send("GET /", `__Host-session=${token.reveal()}`)).is).toBe("200 Hello, guest");
    expect((await send("GET /", ada)).is).toBe("200 Hello, ada");
    expect((await send("GET /me")).is).toBe("401 no-token");
    expect((await send("GET /me", ada)).is).toBe("200 ada");

    await sessions.close();
    expect((await send("GET /", ada)).is).toBe("503 unavailable");
    expect((await send("GET /health", ada)).is).toBe("200 ok");
  });
});

describe("the move from @fastify/session", () => {
  it("keeps a guest's cart through the login, until the logout", async () => {
    const { send } = await start("handlers.ts");

    const guest = (await send("POST /cart")).cookie;
    const user = (await send("POST /login", guest)).cookie;
    expect((await send("GET /cart", user)).is).toBe('200 ["tea"]');
    expect((await send("GET /cart", guest)).is).toBe("200 []");

    await send("POST /logout", user);
    expect((await send("GET /cart", user)).is).toBe("200 []");
  });

  it("exchanges the old cookie of an imported session, only with its signature", async () => {
    const { app, sessions, send } = await start("imported.ts");
    app.get("/me", (request) => request.coatcheck.session?.subject ?? "guest");
    await sessions.importSession(OLD.id, { subject: "grace" });

    for (const forged of [`sessionId=${OLD.id}`, `sessionId=${OLD.id}.${"A".repeat(43)}`]) {
      expect((await send("GET /me", forged)).is).toBe("200 guest");
    }
    const exchanged = await send("GET /me", OLD.cookie);
    expect(exchanged.is).toBe("200 grace");
    expect((await send("GET /me", exchanged.cookie)).is).toBe("200 grace");
  });
});

it("ends an injected event stream at a ban, although that request has no real socket", async () => {
  const { sessions, browser } = await openSite(onNode);
  await browser.logIn();
  const app = fastify();
  await app.register(adapter.coatcheck(sessions));
  app.get("/", (_request, reply) => {
    const events = new PassThrough();
    events.write("data: open\n\n");
    return reply.type("text/event-stream").send(events);
  });
  const headers = { authorization: `Bearer ${browser.token}` };
  const response = await app.inject({ url: "/", headers, payloadAsStream: true });
  const received = text(response.stream()).catch(String);

  await sessions.revokeSubject("ada");

  expect(await received).toMatch(/destroyed|closed/);
});
