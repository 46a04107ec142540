// guarantee/fault/profile-refresh.test.ts races these requests against revocations on Redis.

import { AsyncResource } from "node:async_hooks";
import { setImmediate as nextTurn } from "node:timers/promises";
import { promisify } from "node:util";

import type { SessionClient } from "@coatcheck/client";
import type { SessionOptions } from "@coatcheck/client/express-session";
import type { Request } from "express";
import { describe, expect, it } from "vitest";

import { asAnotherCaller } from "../../kit/clients/another-caller.ts";
import { connect } from "../web/site.ts";
import { call, changing, collectWarnings, openShop, pause, renew } from "./shop.ts";

function logIn(request: Request): Promise<void> {
  return promisify((done: (error?: Error) => void) => {
    request.login({ id: 7 }, done);
  })();
}

interface Clients {
  /** The middleware's client. */
  readonly own: SessionClient;
  /** The same client, as another request uses it. */
  readonly other: Pick<SessionClient, "revokeSubject">;
}

interface Program {
  readonly handler: (request: Request, clients: Clients) => Promise<unknown>;
  readonly serialize?: (clients: Clients) => Promise<unknown>;
  readonly login?: (clients: Clients) => Promise<unknown>;
}

/** Runs a request of a logged-in user, and returns its status and the number of live sessions. */
async function run(
  { handler, serialize, login }: Program,
  wrap = (client: SessionClient) => client,
) {
  collectWarnings();
  let isLoggedIn = false;
  const options: Partial<SessionOptions> = {
    login: async () => {
      if (isLoggedIn) await login?.(clients);
      return {};
    },
  };
  const shop = await openShop(options, (app, passport) => {
    (Reflect.get(passport, "_serializers") as unknown[]).length = 0;
    passport.serializeUser((_user, done) => {
      Promise.resolve(isLoggedIn ? serialize?.(clients) : undefined).then(() => {
        done(null, 7);
      }, done);
    });
    app.get(
      "/run",
      changing((request) => handler(request, clients)),
    );
  });
  const clients: Clients = {
    own: wrap(connect(shop.authority.address, shop.clock)),
    other: { revokeSubject: (user) => asAnotherCaller(() => clients.own.revokeSubject(user)) },
  };
  shop.visitor.instances = [await shop.start({}, clients.own)];
  await shop.visitor.logIn(7);
  isLoggedIn = true;
  const { status } = await shop.visitor.send("/run");
  return [status, (await shop.sessions.list(7)).sessions.length];
}

const STOPPED = [401, 0];
const LOGGED_IN = [302, 1];

describe.each(["serialize", "login"])("req.login(req.user), during its %s callback", (callback) => {
  it.each([
    ["is stopped by another caller's revocation", "other", STOPPED],
    ["passes a revocation that the callback makes later", "own", LOGGED_IN],
  ] as const)("%s", async (_, by, expected) => {
    async function meanwhile(clients: Clients) {
      await nextTurn();
      await clients[by].revokeSubject(7);
    }

    expect(await run({ handler: logIn, [callback]: meanwhile })).toEqual(expected);
  });

  it("passes a revocation that the callback starts synchronously", async () => {
    const program = { handler: logIn, [callback]: ({ own }: Clients) => own.revokeSubject(7) };

    expect(await run(program)).toEqual(LOGGED_IN);
  });
});

describe("a hand-written regenerate", () => {
  function around(step: Program["handler"]) {
    return run({
      handler: async (request, clients) => {
        await renew(request);
        await nextTurn();
        await step(request, clients);
      },
    });
  }

  it.each<[string, Program["handler"]]>([
    ["revokes its subject", (_, { own }) => own.revokeSubject(7)],
    ["revokes its tenant", (_, { own }) => own.revokeTenant({})],
    ["revokes, and calls req.login", (req, { own }) => own.revokeSubject(7).then(() => logIn(req))],
    ["revokes, and regenerates", (req, { own }) => own.revokeSubject(7).then(() => renew(req))],
    [
      "saves while its revocation is in flight",
      (request, { own }) => Promise.all([own.revokeSubject(7), call(request, "save")]),
    ],
    [
      "revokes through another service, and takes a marker",
      (request, { other }) => other.revokeSubject(7).then(() => request.coatcheck.beginLogin()),
    ],
  ])("stays logged in if it %s", async (_, step) => {
    expect(await around(step)).toEqual(LOGGED_IN);
  });

  it.each<[string, Program["handler"]]>([
    ["alone", (_, { other }) => other.revokeSubject(7)],
    [
      "before its own",
      (_, { own, other }) => other.revokeSubject(7).then(() => own.revokeSubject(7)),
    ],
    [
      "after its own",
      (_, { own, other }) => own.revokeSubject(7).then(() => other.revokeSubject(7)),
    ],
    [
      "although it has saved an anonymous session since",
      async (request, { other }) => {
        await other.revokeSubject(7);
        await call(request, "regenerate");
        await call(request, "save");
        await logIn(request);
      },
    ],
  ])("is stopped by another caller's revocation %s", async (_, step) => {
    expect(await around(step)).toEqual(STOPPED);
  });
});

it("stops req.login if a middleware has wrapped the callback of regenerate", async () => {
  const result = await run({
    handler: (request) => {
      const regenerate = request.session.regenerate.bind(request.session);
      Object.defineProperty(request.session, "regenerate", {
        value: (done: () => void) => regenerate(AsyncResource.bind(done)),
      });
      return logIn(request);
    },
    serialize: ({ other }) => nextTurn().then(() => other.revokeSubject(7)),
  });

  expect(result).toEqual(STOPPED);
});

it("passes a handler's own revocation through a wrapper of its client", async () => {
  function wrap(client: SessionClient) {
    return new Proxy(client, {
      get: (_, key) => (typeof key === "string" ? client[key as "close"].bind(client) : undefined),
    });
  }

  const result = await run(
    { handler: (request, { own }) => renew(request).then(() => own.revokeSubject(7)) },
    wrap,
  );

  expect(result).toEqual(LOGGED_IN);
});

it.each([
  ["other", STOPPED],
  ["own", LOGGED_IN],
] as const)(
  "treats a logout and a login like a regenerate, if the %s caller revokes between them",
  async (by, expected) => {
    const result = await run({
      handler: async (request, clients) => {
        await promisify(request.logout.bind(request) as (done: () => void) => void)();
        await clients[by].revokeSubject(7);
        await logIn(request);
      },
    });

    expect(result).toEqual(expected);
  },
);

it("leaves the cookie of a newer login alone when it refuses a successor", async () => {
  const slow = pause();
  const { visitor, sessions } = await openShop({}, (app) => {
    app.get(
      "/renew",
      (request, _, next) => renew(request).then(next),
      slow.handler,
      changing(() => undefined),
    );
  });
  await visitor.logIn(7);
  const refused = visitor.send("/renew");
  await slow.reached;
  await sessions.revokeSubject(7);
  await visitor.logIn(7);

  slow.release();

  expect((await refused).status).toBe(401);
  expect((await visitor.open()).user).toEqual({ id: 7 });
});

it.each(["automatic", "explicit", "req.login"])(
  "names beginLogin once if another service's revocation stops an %s save",
  async (save) => {
    const { visitor, sessions, start } = await openShop({}, (app) => {
      app.get(
        "/run",
        changing(async (request) => {
          await renew(request);
          await asAnotherCaller(() => sessions.revokeSubject(7));
          if (save === "explicit") await call(request, "save");
          if (save === "req.login") await logIn(request);
        }),
      );
    });
    visitor.instances = [await start()];
    const warnings = collectWarnings();

    for (let round = 0; round < 2; round++) {
      await visitor.logIn(7);
      expect((await visitor.send("/run")).status).toBe(401);
    }

    expect(warnings).toEqual([expect.stringMatching(/revoked.*coatcheck\.beginLogin\(\)/)]);
  },
);

it("passes the revocation of a regenerate callback whose caller has lost its context", async () => {
  const result = await run({
    handler: (request, { own }) =>
      asAnotherCaller(async () => {
        const { passport } = request.session as { passport?: unknown };
        await new Promise((resolve) => {
          request.session.regenerate(() => {
            resolve(nextTurn().then(() => own.revokeSubject(7)));
          });
        });
        Object.assign(request.session, { passport });
      }),
  });

  expect(result).toEqual(LOGGED_IN);
});

describe("a password change, whose revocation ends the request's own session", () => {
  it.each<[string, Program["handler"], number[]]>([
    ["logs in again", (_, { own }) => own.revokeSubject(7), LOGGED_IN],
    [
      "is stopped if the revocation is another's",
      (_, { other }) => other.revokeSubject(7),
      STOPPED,
    ],
    [
      "is stopped by an earlier ban",
      (_, { own, other }) => other.revokeSubject(7).then(() => own.revokeSubject(7)),
      STOPPED,
    ],
    [
      "is stopped by a later ban",
      (_, { own, other }) => own.revokeSubject(7).then(() => other.revokeSubject(7)),
      STOPPED,
    ],
    [
      "is stopped if the session was revoked by its id before",
      async ({ coatcheck }, { own }) => {
        await own.revoke({ sessionId: coatcheck.session?.sessionId ?? "" });
        await own.revokeSubject(7);
      },
      STOPPED,
    ],
  ])("%s", async (_, step, expected) => {
    const result = await run({
      handler: (request, clients) => step(request, clients).then(() => logIn(request)),
    });

    expect(result).toEqual(expected);
  });
});
