// P-177: a logout by id reaches a device whose page has since called `req.login(req.user)`.

import { promisify } from "node:util";

import { type SessionClient, sessionIdOf } from "@coatcheck/client";
import { session, SessionStore } from "@coatcheck/client/express-session";
import type { Request } from "express";
import { describe, expect, it } from "vitest";

import { asAnotherCaller } from "../../kit/clients/another-caller.ts";
import { deployment } from "../../kit/deployment/vitest.ts";
import { eventually } from "../../kit/time/eventually.ts";
import { startApplication } from "./application.ts";
import { call, changing, collectWarnings } from "./shop.ts";
import { Visitor } from "./visitor.ts";

const USER = { id: 7 };

async function logIn(request: Request, user: object | undefined = request.user): Promise<void> {
  if (user === undefined) throw Object.assign(new Error("not logged in"), { status: 401 });
  await promisify((done: (error?: Error) => void) => {
    request.login(user, done);
  })();
}

async function logOut(request: Request): Promise<void> {
  await promisify(request.logout.bind(request) as (done: () => void) => void)();
}

function idOf(visitor: Visitor): string {
  return sessionIdOf(visitor.token ?? "") ?? expect.fail("no session");
}

async function startAuthority(kind: string): Promise<() => SessionClient> {
  const env = { COATCHECK_MAX_STALENESS: "30s" };
  const authority =
    kind === "memory"
      ? await deployment.startAuthority()
      : await deployment.startAuthorityProcess({
          redisUrl: (await deployment.startRedis()).url,
          env,
        });
  return () => deployment.sdk(authority);
}

/** Starts the manual's device list, with a laptop and a phone that are logged in. */
async function start(kind = "memory") {
  collectWarnings();
  const connect = await startAuthority(kind);
  const [sessions, observer] = [connect(), connect()];
  await eventually(() => sessions.list(USER.id));
  const store = new SessionStore(sessions, { allIndexed: true });
  const hooks: {
    handler?: (request: Request) => Promise<unknown>;
    /** Runs once, between the `regenerate` and the save of a `req.login`. */
    duringLogin?: (() => Promise<unknown>) | undefined;
  } = {};
  const middleware = session(sessions, { subject: "passport", saveUninitialized: false, store });
  const server = await startApplication(middleware, (app, passport) => {
    (Reflect.get(passport, "_serializers") as unknown[]).length = 0;
    passport.serializeUser((user, done) => {
      const { duringLogin } = hooks;
      hooks.duringLogin = undefined;
      Promise.resolve(duringLogin?.()).then(() => {
        done(null, (user as typeof USER).id);
      }, done);
    });
    app.get("/refresh", changing(logIn));
    app.get(
      "/run",
      changing((request) => hooks.handler?.(request)),
    );
    app.get("/revoke/:id", async (request, response) => {
      const owner = { subject: (request.user as typeof USER).id, reason: "user-logout" } as const;
      const { found } = await sessions.revoke({ sessionId: request.params.id }, owner);
      response.sendStatus(found ? 204 : 404);
    });
    app.get("/destroy/:id", async (request, response) => {
      await store.destroy(request.params.id);
      response.sendStatus(204);
    });
  });
  const [laptop, phone] = [new Visitor([server]), new Visitor([server])];
  await laptop.logIn(USER.id);
  await phone.logIn(USER.id);
  async function liveIds(): Promise<string[]> {
    return (await observer.list(USER.id)).sessions.map(({ sessionId }) => sessionId).sort();
  }
  async function run(handler: (request: Request) => Promise<unknown>): Promise<number> {
    hooks.handler = handler;
    return (await phone.send("/run")).status;
  }
  return { sessions, store, hooks, laptop, phone, liveIds, run };
}

type Site = Awaited<ReturnType<typeof start>>;

/** Each returns the path that logs the phone out by its current id. */
const LISTS = Object.entries<(site: Site) => Promise<string>>({
  revoke: ({ phone }) => Promise.resolve(`/revoke/${idOf(phone)}`),
  "store.destroy": async ({ phone }) => `/destroy/${(await phone.open()).id}`,
});

describe.each(LISTS)("a device list that calls %s", (_, pathOf) => {
  it.each<[string, (request: Request) => Promise<unknown>]>([
    ["req.login(req.user)", logIn],
    ["req.login twice", (request) => logIn(request).then(() => logIn(request))],
    ["req.logout and req.login", (request) => logOut(request).then(() => logIn(request, USER))],
  ])("logs out a device that has since called %s", async (_name, refresh) => {
    const site = await start();
    const path = await pathOf(site);
    expect([await site.run(refresh), await site.run(refresh)]).toEqual([302, 302]);

    expect((await site.laptop.send(path)).status).toBe(204);

    expect((await site.phone.open()).user).toBeUndefined();
    expect(await site.liveIds()).toEqual([idOf(site.laptop)]);
  });

  it("stops a req.login in progress with 401, and a login with credentials then works", async () => {
    const site = await start();
    const path = await pathOf(site);
    await site.phone.open("/refresh");
    site.hooks.duringLogin = () => site.laptop.send(path);

    expect((await site.phone.send("/refresh")).status).toBe(401);

    expect(await site.liveIds()).toEqual([idOf(site.laptop)]);
    expect((await site.phone.logIn(USER.id)).user).toEqual(USER);
  });

  it.each(["memory", "redis"])(
    "logs out a device that refreshes in a loop, 15 of 15 times, on %s",
    async (kind) => {
      const site = await start(kind);
      for (let round = 0; round < 15; round += 1) {
        const path = await pathOf(site);
        const loop = { count: 0, isOver: false };
        const refreshing = (async () => {
          while (!loop.isOver && (await site.phone.send("/refresh")).status === 302)
            loop.count += 1;
        })();
        await eventually(() => loop.count > round % 3, { intervalMs: 1 });

        const { status } = await site.laptop.send(path);
        loop.isOver = true;
        await refreshing;

        expect([status, await site.liveIds()]).toEqual([204, [idOf(site.laptop)]]);
        site.phone.jar.removeAllCookiesSync();
        await site.phone.logIn(USER.id);
      }
    },
  );

  it("leaves a login with credentials after a logout alone", async () => {
    const site = await start();
    const path = await pathOf(site);
    await site.phone.open("/logout");
    await site.laptop.send(path);
    await site.phone.logIn(USER.id);

    await site.laptop.send(path);

    expect((await site.phone.open()).user).toEqual(USER);
  });

  it("leaves another user who has since logged in on the device alone", async () => {
    const site = await start();
    const path = await pathOf(site);
    site.hooks.duringLogin = () => site.laptop.send(path);
    await site.phone.logIn(8);

    await site.laptop.send(path);

    expect((await site.phone.open()).user).toEqual({ id: 8 });
  });
});

it("gives another user 404 for a replaced id, and leaves its successor alone", async () => {
  const { laptop, phone } = await start();
  const path = `/revoke/${idOf(phone)}`;
  await phone.open("/refresh");
  await laptop.logIn(8);

  expect((await laptop.send(path)).status).toBe(404);
  expect((await phone.open()).user).toEqual(USER);
});

it("logs out the device that shows the list, by the id from before its refresh", async () => {
  const { phone } = await start();
  const path = `/revoke/${idOf(phone)}`;
  await phone.open("/refresh");

  expect((await phone.send(path)).status).toBe(204);
  expect((await phone.open()).user).toBeUndefined();
});

it.each(["memory", "redis"])(
  "keeps a user logged in through parallel refreshes, on %s",
  async (kind) => {
    const { laptop, phone, liveIds } = await start(kind);

    for (let round = 0; round < 3; round += 1) {
      await Promise.all([1, 2, 3].map(() => phone.send("/refresh")));

      expect((await phone.open()).user).toEqual(USER);
      expect(await liveIds()).toEqual([idOf(laptop), idOf(phone)].sort());
    }
  },
);

describe.each(["revoke", "store.destroy"])("a program that ends stored ids with %s", (method) => {
  /** Returns a function that ends the id which the phone has now. */
  async function remember({ sessions, store, phone }: Site): Promise<() => Promise<unknown>> {
    const [sessionId, { id }] = [idOf(phone), await phone.open()];
    return () => (method === "revoke" ? sessions.revoke({ sessionId }) : store.destroy(id));
  }

  describe.each([0, 1])("after %i further refreshes", (refreshes) => {
    it.each<[string, (request: Request, end: () => Promise<unknown>) => Promise<unknown>]>([
      ["after req.login", (request, end) => logIn(request).then(end)],
      [
        "in the callback of a req.login that has lost the request's context",
        (request, end) =>
          new Promise((resolve) => {
            asAnotherCaller(() => {
              request.login(USER, () => {
                resolve(end());
              });
            });
          }),
      ],
      [
        "between regenerate and req.login",
        (request, end) =>
          call(request, "regenerate")
            .then(end)
            .then(() => logIn(request)),
      ],
      [
        "between req.logout and req.login",
        (request, end) =>
          logOut(request)
            .then(end)
            .then(() => logIn(request, USER)),
      ],
    ])("stays logged in if it ends its own earlier id %s", async (_, handler) => {
      const site = await start();
      const end = await remember(site);
      if (refreshes > 0) await site.phone.open("/refresh");

      expect(await site.run((request) => handler(request, end))).toBe(302);

      expect((await site.phone.open()).user).toEqual(USER);
    });
  });

  it("stays logged in if it ends an id that it has both created and replaced", async () => {
    const site = await start();

    await site.run(async (request) => {
      await logIn(request);
      const [{ sessionId }, id] = [await request.coatcheck.require(), request.sessionID];
      await logIn(request);
      await (method === "revoke" ? site.sessions.revoke({ sessionId }) : site.store.destroy(id));
    });

    expect((await site.phone.open()).user).toEqual(USER);
  });

  it("logs another device out after its own req.login", async () => {
    const site = await start();
    const end = await remember({ ...site, phone: site.laptop });
    await site.laptop.open("/refresh");

    await site.run((request) => logIn(request).then(end));

    expect(await site.liveIds()).toEqual([idOf(site.phone)]);
  });
});

it("keeps a device logged in that destroys its own id from before a refresh", async () => {
  const { phone } = await start();
  const { id } = await phone.open();
  await phone.open("/refresh");

  expect((await phone.send(`/destroy/${id}`)).status).toBe(204);
  expect((await phone.open()).user).toEqual(USER);
});
