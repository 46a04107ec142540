import { once } from "node:events";
import { connect } from "node:http2";
import { setTimeout as sleep } from "node:timers/promises";

import { coatcheck, coatcheckOf, type ConnectOptions } from "@coatcheck/client/connect";
import {
  Code,
  ConnectError,
  type ConnectRouter,
  createClient,
  createContextValues,
  createRouterTransport,
  type HandlerContext,
  type Interceptor,
  type ServiceImpl,
} from "@connectrpc/connect";
import { describe, expect, it, onTestFinished, vi } from "vitest";

import { eventually } from "../../kit/time/eventually.ts";
import { Account } from "../web/frameworks/connect-service.ts";
import { runRecipe, startApplication } from "./application.ts";
import { PROTOCOLS, serveConnect } from "./frameworks/connect.ts";

function failureOf(call: Promise<unknown>): Promise<ConnectError> {
  return call.then(
    () => expect.fail("The call succeeded"),
    (error: unknown) => ConnectError.from(error),
  );
}

async function valuesOf(messages: AsyncIterable<{ value: string }>): Promise<string[]> {
  const values = [];
  for await (const { value } of messages) values.push(value);
  return values;
}

function me(_request: unknown, context: HandlerContext): { value: string } {
  return { value: coatcheckOf(context).session?.subject ?? "nobody" };
}

it("checks a service with its own interceptors only if they include Coatcheck's", async () => {
  const { application, bearer: headers } = await startApplication();
  const auth = coatcheck(application.sessions);
  let logged = 0;
  function logging(next: Parameters<Interceptor>[0]): ReturnType<Interceptor> {
    return (request) => {
      logged += 1;
      return next(request);
    };
  }
  const orders = { me: () => ({ value: "orders" }) };
  function clientOf(routes: (router: ConnectRouter) => void) {
    return createClient(
      Account,
      createRouterTransport(routes, { router: { interceptors: [auth] } }),
    );
  }
  const { routes } = await runRecipe<{ routes: (router: ConnectRouter) => void }>(
    "routes.ts",
    {
      ...{ auth, logging, orders },
      Orders: Account,
    },
    "connect.md",
  );

  expect((await failureOf(clientOf(routes).me({}))).code).toBe(Code.Unauthenticated);
  expect([(await clientOf(routes).me({}, { headers })).value, logged]).toEqual(["orders", 1]);

  const options = { interceptors: [logging] };
  for (const unchecked of [
    clientOf((router) => router.service(Account, orders, options)),
    clientOf((router) => router.rpc(Account.method.me, orders.me, options)),
  ])
    expect((await unchecked.me({})).value).toBe("orders");
});

describe.for(Object.keys(PROTOCOLS) as (keyof typeof PROTOCOLS)[])("with %s", (protocol) => {
  it("sends the refusal's code and the reason for the user", async () => {
    const { application, bearer } = await startApplication();
    const client = await serveConnect(application.sessions, {}, { protocol });
    expect((await client.me({}, { headers: bearer })).value).toBe("ada");
    await application.sessions.revokeSubject("ada", { reasonUser: "Passwort geändert\n✓" });

    const { code, rawMessage, metadata } = await failureOf(client.me({}, { headers: bearer }));

    expect([code, rawMessage]).toEqual([Code.Unauthenticated, "Passwort geändert\n✓"]);
    expect(metadata.get("coatcheck-refusal")).toBe("revoked");
  });

  it("records the address, and sets a login's cookie even if the handler then fails", async () => {
    const { application, admin } = await startApplication();
    async function logIn(_request: unknown, context: HandlerContext): Promise<never> {
      context.responseHeader.append("set-cookie", "theme=dark");
      await coatcheckOf(context).login({ subject: "bob" });
      throw new ConnectError("No mail was sent", Code.Aborted);
    }
    const client = await serveConnect(application.sessions, { logIn }, { protocol });
    let cookies: string[] = [];

    const { code, metadata } = await failureOf(
      client.logIn({}, { onHeader: (header) => (cookies = header.getSetCookie()) }),
    );

    const [own, session = ""] = [...cookies, ...metadata.getSetCookie()];
    expect([code, own]).toEqual([Code.Aborted, "theme=dark"]);
    expect(await admin.validate(/^__Host-session=([^;]+)/.exec(session)?.[1])).toMatchObject({
      session: { subject: "bob", device: { ipAddress: "127.0.0.1" } },
    });
  });

  it("sets the cookie of an update that precedes a stream's first message", async () => {
    const { application, cookie } = await startApplication();
    async function* feed(_request: unknown, context: HandlerContext) {
      await coatcheckOf(context).update({ set: { cart: "hat" } });
      yield { value: "a" };
    }
    const client = await serveConnect(application.sessions, { feed }, { protocol });
    let cookies: string[] = [];
    function onHeader(header: Headers): void {
      cookies = header.getSetCookie();
    }

    expect(await valuesOf(client.feed({}, { headers: cookie, onHeader }))).toEqual(["a"]);
    expect(cookies).toEqual([expect.stringMatching(/^__Host-session-?\w+=/)]);
  });
});

/** Starts a server stream by hand, because Connect's client would not behave like this. */
async function rawFeed(feed: ServiceImpl<typeof Account>["feed"], headers: object = {}) {
  const site = await startApplication();
  const { baseUrl } = await serveConnect(site.application.sessions, { feed });
  const session = connect(baseUrl).on("error", () => undefined);
  onTestFinished(() => {
    session.destroy();
  });
  const stream = session.request({
    ":method": "POST",
    ":path": "/shop.Account/Feed",
    "content-type": "application/connect+proto",
    ...site.bearer,
    ...headers,
  });
  const body = stream.toArray().then((parts) => parts.join(""));
  return { ...site, body, send: () => stream.end(Buffer.alloc(5)) };
}

it("does not start a server stream whose request was held back past a revocation", async () => {
  let hasStarted = false;
  const { followers, revoke, send, body } = await rawFeed(async function* (_request, { signal }) {
    hasStarted = true;
    await once(signal, "abort");
    yield {};
  });
  await eventually(() => followers() === 1);

  await revoke();
  await eventually(() => followers() === 0);
  send();

  expect([await body, hasStarted]).toEqual([expect.stringContaining("unauthenticated"), false]);
});

it("does not start a server stream whose request was held back into an outage", async () => {
  const { followers, outage, send, body } = await rawFeed(async function* () {
    yield await Promise.resolve({ value: "secret" });
  });
  await eventually(() => followers() === 1);

  await outage();
  send();

  expect(await body).toContain("unavailable");
  expect(await body).not.toContain("secret");
});

it("ends a stream at the caller's deadline, after which nothing follows its session", async () => {
  const { application, send, body, followers } = await rawFeed(
    async function* () {
      for (;;) yield await sleep(10, { value: "tick" });
    },
    { "connect-timeout-ms": "2000" },
  );
  const follow = vi.spyOn(application.sessions, "follow");

  send();

  expect(await body).toContain("deadline_exceeded");
  expect(follow).toHaveBeenCalledOnce();
  expect(followers()).toBe(0);
});

it("serves a method without side effects over GET", async () => {
  const { application, cookie } = await startApplication();
  const client = await serveConnect(application.sessions, {
    read: (request, context) => ({ value: context.requestMethod + me(request, context).value }),
  });

  expect((await client.read({}, { headers: cookie })).value).toBe("GETada");
  expect((await failureOf(client.read({}))).code).toBe(Code.Unauthenticated);
});

describe("the options", () => {
  async function inProcess(options: ConnectOptions, methods: Partial<ServiceImpl<typeof Account>>) {
    const site = await startApplication();
    const router = { interceptors: [coatcheck(site.application.sessions, options)] };
    const transport = createRouterTransport((routes) => routes.service(Account, methods), {
      router,
    });
    return { ...site, client: createClient(Account, transport) };
  }

  it("admit a visitor to an optional stream, which can log in", async () => {
    const { client } = await inProcess(
      { rules: { "/shop.Account/Feed": "optional" } },
      {
        async *feed(request, context) {
          const before = me(request, context);
          await coatcheckOf(context).login({ subject: "bob" });
          yield* [before, me(request, context)];
        },
      },
    );
    let cookies: string[] = [];
    function onHeader(header: Headers): void {
      cookies = header.getSetCookie();
    }

    expect(await valuesOf(client.feed({}, { onHeader }))).toEqual(["nobody", "bob"]);
    expect(cookies).toEqual([expect.stringMatching(/^__Host-session=/)]);
  });

  it("fail a call as internal and log it once if a callback throws", async () => {
    const warnings: unknown[] = [];
    const logger = { info: () => undefined, warn: (message: string) => warnings.push(message) };

    const { client, bearer } = await inProcess(
      { binding: () => expect.fail("a secret"), logger },
      { me },
    );

    await failureOf(client.me({}, { headers: bearer }));
    const { message } = await failureOf(client.me({}, { headers: bearer }));

    expect([message, warnings.length]).toEqual(["[internal] internal error", 1]);
  });

  it("clear the cookies of a refused call, the session's last because Connect 2.1 keeps only that one", async () => {
    const csrf = { secrets: ["s".repeat(32)] };
    const { client, cookie, application } = await inProcess({ csrf }, { me });
    expect((await failureOf(client.me({}, { headers: cookie }))).code).toBe(Code.PermissionDenied);
    await application.sessions.revokeSubject("ada");

    const { metadata } = await failureOf(client.me({}, { headers: cookie }));

    expect(metadata.getSetCookie()).toEqual([
      expect.stringMatching(/^__Host-session-csrf=;/),
      expect.stringMatching(/^__Host-session=;/),
    ]);
  });

  it("must name methods by their full path", async () => {
    await expect(inProcess({ rules: { LogIn: "optional" } }, {})).rejects.toThrow("method path");
  });
});

it("names the remedy if the interceptor is missing", () => {
  expect(() => coatcheckOf({ values: createContextValues() })).toThrow("Add coatcheck() to");
});

it("ends an idle stream with the reason of Connect's shutdown signal", async () => {
  const { application, bearer: headers, followers } = await startApplication();
  const shutdown = new AbortController();
  const router = {
    interceptors: [coatcheck(application.sessions)],
    shutdownSignal: shutdown.signal,
  };
  async function* feed() {
    for await (const value of application.feed()) yield { value };
  }
  const transport = createRouterTransport((routes) => routes.service(Account, { feed }), {
    router,
  });
  const failure = failureOf(valuesOf(createClient(Account, transport).feed({}, { headers })));
  await eventually(() => application.subscribers === 1);

  shutdown.abort(new ConnectError("Restarting", Code.Unavailable));

  expect([(await failure).message, followers()]).toEqual(["[unavailable] Restarting", 0]);
});
