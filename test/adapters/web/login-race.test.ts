// P-170 and P-171: without any option, a revocation stops a login in progress, unless it is the
// handler's own. guarantee/fault/login-marker.test.ts races them on Redis.

import { once } from "node:events";
import { createServer, type IncomingMessage, request, type ServerResponse } from "node:http";
import { connect as connectTcp } from "node:net";
import { Readable } from "node:stream";
import { setImmediate as nextTurn } from "node:timers/promises";

import type { SessionClient } from "@coatcheck/client";
import { coatcheck as forConnect, coatcheckOf } from "@coatcheck/client/connect";
import { coatcheck as forExpress } from "@coatcheck/client/express";
import { session } from "@coatcheck/client/express-session";
import { coatcheck as forFastify } from "@coatcheck/client/fastify";
import { coatcheck as forFetch } from "@coatcheck/client/fetch";
import { coatcheck as forNode, type RequestSession, SessionGate } from "@coatcheck/client/http";
import { createClient, createRouterTransport } from "@connectrpc/connect";
import express from "express";
import { fastify } from "fastify";
import { describe, expect, it } from "vitest";

import { asAnotherCaller } from "../../kit/clients/another-caller.ts";
import { listenDuringTest } from "../../kit/network/listen.ts";
import { collectWarnings } from "../express-session/shop.ts";
import { startApplication } from "../rpc/application.ts";
import { serveTrpc } from "../rpc/frameworks/trpc.ts";
import { serveYoga } from "../rpc/frameworks/yoga.ts";
import { Account } from "./frameworks/connect-service.ts";
import { onNode } from "./frameworks/http.ts";
import { connect, FRAMEWORKS, openSite } from "./site.ts";

type Step = (sessions: SessionClient) => Promise<unknown>;

const ban: Step = (sessions) => sessions.revokeSubject("ada");
const demote: Step = (sessions) => sessions.updateSubject("ada", { set: { role: "guest" } });
const CALLS = Object.entries<Step>({
  revokeSubject: ban,
  updateSubject: demote,
  "revokeSubject of a device": (sessions) => sessions.revokeSubject("ada", { deviceId: "phone" }),
  revokeTenant: (sessions) => sessions.revokeTenant(),
  "revokeTenant until now": (sessions) => sessions.revokeTenant({ createdBeforeMs: Date.now() }),
});

function byAnother(step: Step): Step {
  return (sessions) => asAnotherCaller(step, sessions);
}

async function start(framework = onNode, visitor: "new" | "guest" | "user" = "new") {
  const warnings = collectWarnings();
  const site = await openSite(framework);
  const { browser, sessions } = site;
  if (visitor === "guest") await browser.post((c) => c.ensureAnySession());
  if (visitor === "user") await browser.logIn();
  /** Runs the steps in a handler, which then logs Ada in. */
  async function logInAfter(...steps: Step[]): Promise<string> {
    const { is } = await browser.post(async (c) => {
      await nextTurn();
      for (const step of steps) await step(sessions);
      await c.login({ subject: "ada" });
    });
    return is;
  }
  return { ...site, warnings, logInAfter };
}

describe.each(FRAMEWORKS)("a login on %s", (_name, framework) => {
  describe.each(["new", "guest", "user"] as const)("of a %s visitor", (visitor) => {
    it("is refused after another caller's reset, and the next one is not", async () => {
      const { logInAfter, sessions } = await start(framework, visitor);

      expect(await logInAfter(byAnother(ban))).toBe("401 revoked");

      expect((await sessions.list("ada")).sessions).toEqual([]);
      expect(await logInAfter()).toBe("200 ada");
    });

    it("follows the handler's own reset and role change", async () => {
      const { logInAfter, warnings } = await start(framework, visitor);

      expect(await logInAfter(ban, demote)).toBe("200 ada");
      expect(warnings).toEqual([]);
    });
  });
});

describe.each(["new", "guest"] as const)("the login of a %s visitor", (visitor) => {
  it.each(CALLS)("is refused after another caller's %s", async (_name, step) => {
    const { logInAfter } = await start(onNode, visitor);

    expect(await logInAfter(byAnother(step))).toBe("401 revoked");
  });

  it.each(CALLS)("follows the handler's own %s", async (_name, step) => {
    const { logInAfter } = await start(onNode, visitor);

    expect(await logInAfter(step)).toBe("200 ada");
  });

  it.each<[string, Step[]]>([
    ["a ban before its own updateSubject", [byAnother(ban), demote]],
    ["a ban before its own reset", [byAnother(ban), ban]],
    ["a ban after its own reset", [ban, byAnother(ban)]],
    ["a demotion before its own updateSubject", [byAnother(demote), demote]],
    ["a demotion after its own updateSubject", [demote, byAnother(demote)]],
    ["a ban before its own dry run", [byAnother(ban), (s) => s.revokeTenant({ dryRun: true })]],
  ])("is not excused from %s", async (_name, steps) => {
    const { logInAfter, sessions } = await start(onNode, visitor);

    expect(await logInAfter(...steps)).toBe("401 revoked");
    expect((await sessions.list("ada")).sessions).toEqual([]);
  });
});

describe("a login", () => {
  it("that is refused keeps the cookie of a login that has overtaken it", async () => {
    const { browser, logInAfter } = await start(onNode, "user");

    function overtake() {
      return browser.post((c) => c.login({ subject: "bob" }));
    }

    expect(await logInAfter(byAnother(overtake), byAnother(demote))).toBe("401 revoked");

    expect((await browser.post(() => Promise.resolve())).is).toBe("200 bob");
  });

  it("ignores the revocations of other users and of older sessions", async () => {
    const { logInAfter } = await start();

    const is = await logInAfter(
      byAnother((s) => s.revokeSubject("bob")),
      byAnother((s) => s.revokeTenant({ createdBeforeMs: Date.now() - 120_000 })),
    );

    expect(is).toBe("200 ada");
  });

  it("is refused by a tenant's revocation until a time after its slow request arrived", async () => {
    const { logInAfter, clock } = await start();

    const is = await logInAfter(async (sessions) => {
      const createdBeforeMs = clock.wallMs() + 1_000;
      clock.shiftMs += 300_000;
      await asAnotherCaller(() => sessions.revokeTenant({ createdBeforeMs }));
    });

    expect(is).toBe("401 revoked");
  });

  it("follows the handler's own call through a second client, and one that it has not awaited", async () => {
    const { logInAfter, authority, clock } = await start();
    const second = connect(authority.address, clock);
    const calls: Promise<unknown>[] = [];

    expect(await logInAfter(() => ban(second))).toBe("200 ada");
    await second.close();
    const late = await start();
    expect(await late.logInAfter((s) => Promise.resolve(calls.push(ban(s))))).toBe("200 ada");
    expect((await late.sessions.list("ada")).sessions).toHaveLength(1);
  });

  it("follows the handler's own reset among those of many other users", async () => {
    const { logInAfter } = await start();
    const others = Array.from(
      { length: 120 },
      (_, id): Step =>
        (s) =>
          s.revokeSubject(id),
    );

    expect(await logInAfter(ban, ...others)).toBe("200 ada");
  });

  it("succeeds after another service's reset if the handler calls beginLogin, as one warning says", async () => {
    const { browser, sessions, logInAfter, warnings } = await start();
    expect(await logInAfter(byAnother(ban))).toBe("401 revoked");
    expect(await logInAfter(byAnother(ban))).toBe("401 revoked");

    const { is } = await browser.post(async (c) => {
      await byAnother(ban)(sessions);
      await c.beginLogin();
      await c.login({ subject: "ada" });
    });

    expect(is).toBe("200 ada");
    expect(warnings).toEqual([expect.stringContaining("coatcheck.beginLogin()")]);
  });

  it("with an earlier request's marker follows its own reset, but no other", async () => {
    const { browser, sessions } = await start();
    async function logInWithMarker(between: Step): Promise<string> {
      const marker = await sessions.beginLogin();
      await between(sessions);
      const { is } = await browser.post(async (c) => {
        c.continueLogin(marker);
        await ban(sessions);
        await c.login({ subject: "ada" });
      });
      return is;
    }

    expect(await logInWithMarker(() => Promise.resolve())).toBe("200 ada");
    expect(await logInWithMarker(ban)).toBe("401 revoked");
  });

  it("is refused by the reset of a request that is pipelined behind it", async () => {
    const { sessions } = await start();
    const auth = forNode(sessions);
    await sessions.ready();
    const [reset, outcome] = [Promise.withResolvers<unknown>(), Promise.withResolvers<unknown>()];
    async function respond(incoming: IncomingMessage, response: ServerResponse): Promise<void> {
      // The route of the reset has no session check.
      if (incoming.url === "/reset") reset.resolve(ban(sessions));
      else {
        const caller = await auth.open(incoming, response);
        await reset.promise;
        outcome.resolve(caller?.login({ subject: "ada" }));
      }
    }
    const server = createServer((incoming, response) => {
      respond(incoming, response).catch(outcome.reject);
    });
    const port = await listenDuringTest(server);

    const socket = connectTcp(port, "127.0.0.1");
    socket.write("GET /login HTTP/1.1\r\nhost: a\r\n\r\nGET /reset HTTP/1.1\r\nhost: a\r\n\r\n");

    await expect(outcome.promise).rejects.toMatchObject({ code: "revoked" });
    socket.destroy();
  });

  it("is refused if Fastify checks its credential before a body that the sender delays", async () => {
    const { sessions } = await start();
    const checked = Promise.withResolvers<undefined>();
    const app = fastify();
    await app.register(forFastify(sessions));
    app.addHook("onRequest", (_request, _reply, done) => {
      checked.resolve(undefined);
      done();
    });
    await app.post("/", ({ coatcheck }) => coatcheck.login({ subject: "ada" })).ready();
    const headers = { "content-type": "text/plain" };
    const sent = request({ port: await listenDuringTest(app.server), method: "POST", headers });
    sent.flushHeaders();
    await checked.promise;
    await ban(sessions);

    const [response] = (await once(sent.end("late"), "response")) as [IncomingMessage];

    expect(response.statusCode).toBe(401);
  });

  it("is refused by the code that has called the application in its own process", async () => {
    const { sessions } = await start();
    await sessions.ready();
    const reset = Promise.withResolvers<unknown>();
    const application = forFetch(sessions).wrap(async (_request, caller) => {
      await reset.promise;
      await caller.login({ subject: "ada" });
      return new Response();
    });

    const response = application(new Request("https://shop.example"));
    reset.resolve(ban(sessions));

    expect((await response).status).toBe(401);
  });
});

describe("reset, then log in", () => {
  async function resetAndLogIn(sessions: SessionClient, caller: RequestSession): Promise<string> {
    await nextTurn();
    await ban(sessions);
    return (await caller.login({ subject: "ada" })).session.subject;
  }

  type Route = (caller: RequestSession, incoming: IncomingMessage, out: ServerResponse) => void;

  it.each<[string, (sessions: SessionClient, route: Route) => Parameters<typeof createServer>[1]]>([
    [
      "node:http",
      (sessions, route) => (incoming, response) => {
        forNode(sessions)
          .open(incoming, response)
          .then((caller) => {
            route(caller ?? expect.fail(), incoming, response);
          })
          .catch(() => response.destroy());
      },
    ],
    ...Object.entries({
      Express: forExpress,
      "the express-session replacement": (sessions: SessionClient) =>
        session(sessions, { subject: "passport" }),
    }).map(
      ([name, adapter]): [string, (sessions: SessionClient, route: Route) => express.Express] => [
        name,
        (sessions, route) =>
          express().use(adapter(sessions), (incoming, response) => {
            route(incoming.coatcheck, incoming, response);
          }),
      ],
    ),
  ])("works in the listeners of a late body on %s", async (_name, application) => {
    const { sessions } = await start();
    const outcome = Promise.withResolvers<string>();
    const server = createServer(
      application(sessions, (caller, incoming, response) => {
        incoming.resume().on("end", () => {
          outcome.resolve(resetAndLogIn(sessions, caller).finally(() => response.end()));
        });
        response.writeProcessing();
      }),
    );
    const sent = request({ port: await listenDuringTest(server), method: "POST" });
    sent.flushHeaders();
    await once(sent, "information");

    sent.end("password=new");

    expect(await outcome.promise).toBe("ada");
    await once(sent, "response");
  });

  it("works in a streaming Connect handler", async () => {
    const { sessions } = await start();
    const interceptors = [forConnect(sessions, { rules: { "/shop.Account/Feed": "optional" } })];
    const transport = createRouterTransport(
      (router) =>
        router.service(Account, {
          async *feed(_request, context) {
            yield { value: await resetAndLogIn(sessions, coatcheckOf(context)) };
          },
        }),
      { router: { interceptors } },
    );

    const messages = await Readable.from(createClient(Account, transport).feed({})).toArray();

    expect(messages).toMatchObject([{ value: "ada" }]);
  });

  it.each(Object.entries({ Yoga: serveYoga, tRPC: serveTrpc }))(
    "works in the manual's %s recipe",
    async (name, serve) => {
      const { application, cookie } = await startApplication();
      application.during = (caller) => resetAndLogIn(application.sessions, caller);
      const { url } = await serve(application);

      const response = await fetch(name === "Yoga" ? url : `${url}/open`, {
        method: "POST",
        headers: { ...cookie, "content-type": "application/json" },
        body: JSON.stringify(name === "Yoga" ? { query: "{ me }" } : {}),
      });

      expect(response.status).toBe(200);
      expect((await application.sessions.list("ada")).sessions).toHaveLength(1);
    },
  );

  it("works in a Next.js action", async () => {
    const { sessions } = await start();
    const { withSession } = forFetch(sessions).forNext({
      headers: () => [["host", "shop.example"]],
      cookies: () => ({ getAll: () => [], set: () => undefined }),
    });

    expect(await withSession((caller) => resetAndLogIn(sessions, caller))).toBe("ada");
  });

  it("works in an adapter that is built on SessionGate", async () => {
    const { sessions } = await start();
    const incoming = { native: {}, method: "GET", ipAddress: undefined, header: () => undefined };

    const visit = await new SessionGate(sessions).open({ ...incoming, onEnd: () => undefined });

    expect(await resetAndLogIn(sessions, visit.coatcheck)).toBe("ada");
  });
});
