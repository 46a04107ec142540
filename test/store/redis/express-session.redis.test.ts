import type { Server } from "node:http";
import { setTimeout as sleep } from "node:timers/promises";

import { sessionIdOf } from "@coatcheck/client";
import { session } from "@coatcheck/client/express-session";
import { backChannelLogout, providerLogin } from "@coatcheck/client/oidc";
import { RedisStore } from "connect-redis";
import type { RequestHandler } from "express";
import expressSession from "express-session";
import type { IDToken } from "openid-client";
import { Strategy } from "openid-client/passport";
import { createClient } from "redis";
import { expect, inject, it, onTestFinished } from "vitest";

import { type Routes, startApplication } from "../../adapters/express-session/application.ts";
import { renew } from "../../adapters/express-session/shop.ts";
import { Visitor } from "../../adapters/express-session/visitor.ts";
import { Browser, listen, OIDC_CLIENT, startProvider } from "../../adapters/oidc/provider.ts";
import { connect } from "../../adapters/web/site.ts";
import { freshNamespace } from "../../kit/deployment/deployment.ts";
import { deployment } from "../../kit/deployment/vitest.ts";
import { repetitions } from "../../kit/random/scale.ts";
import { eventually } from "../../kit/time/eventually.ts";

const PARALLEL = 20;
const REDIRECTS = repetitions(10_000);
const RACES = repetitions(2_000);
const DEMOTIONS = repetitions(1_000);

/** Starts two authority instances on one Redis, and returns a client of each. */
async function connectTwice() {
  const redisUrl = inject("redisUrl");
  return await Promise.all(
    [0, 1].map(async () => {
      const { address } = await deployment.startAuthorityProcess({ redisUrl });
      return connect(address);
    }),
  );
}

async function startTwice(routes?: Routes) {
  const clients = await connectTwice();
  const instances = await Promise.all(
    clients.map((each) =>
      startApplication(session(each, { subject: "passport", saveUninitialized: false }), routes),
    ),
  );
  return { instances, sessions: clients[0] ?? expect.fail("no client") };
}

/** Runs a task `count` times, several at once, and returns how often it returned true. */
async function countOf(
  count: number,
  makeTask: (worker: number) => (index: number) => Promise<boolean>,
) {
  let [next, found] = [0, 0];
  await Promise.all(
    Array.from({ length: PARALLEL }, async (_, worker) => {
      const task = makeTask(worker);
      while (next < count) if (await task(next++)) found++;
    }),
  );
  return found;
}

it("moves an application with Passport, flash and OpenID Connect, and logs nobody out", async () => {
  const redis = await createClient({ url: inject("redisUrl") }).connect();
  onTestFinished(() => {
    redis.destroy();
  });
  // This stands for a load balancer, which alternates between the running instances.
  let [running, sent]: [Server[], number] = [[], 0];
  const front = await listen((request, response) => {
    running[sent++ % running.length]?.emit("request", request, response);
  });
  onTestFinished(() => front.close());
  const provider = await startProvider({
    redirect_uris: [`${front.url}/oidc`],
    backchannel_logout_uri: `${front.url}/backchannel`,
    backchannel_logout_session_required: true,
  });
  onTestFinished(() => provider.close());
  const routes: Routes = (app, passport) => {
    const strategy = {
      name: "oidc",
      config: provider.config,
      scope: "openid",
      callbackURL: `${front.url}/oidc`,
    };
    passport.use(
      new Strategy(strategy, (tokens, done) => {
        done(null, { id: Number(tokens.claims()?.sub), claims: tokens.claims() });
      }),
    );
    app.get("/oidc", passport.authenticate("oidc", { successRedirect: "/" }) as RequestHandler);
  };
  const store = new RedisStore({ client: redis, prefix: freshNamespace() });
  const options = {
    secret: "s",
    store,
    resave: false,
    saveUninitialized: false,
    cookie: { secure: false },
  };
  const old = await Promise.all(
    [0, 1].map(() => startApplication(expressSession(options), routes)),
  );
  const clients = await connectTwice();
  const moved = await Promise.all(
    clients.map(async (sessions) => {
      const middleware = session(sessions, {
        subject: "passport",
        ...options,
        login: (_values, { user }) => {
          const { claims } = user as { claims?: IDToken };
          return claims && { provider: providerLogin(claims) };
        },
      });
      return await startApplication(middleware, (app, passport) => {
        routes(app, passport);
        app.post(
          "/backchannel",
          backChannelLogout(sessions, { issuer: provider.issuer, clientId: OIDC_CLIENT.id }),
        );
      });
    }),
  );
  async function home(browser: Browser): Promise<unknown> {
    return JSON.parse((await browser.visit(front.url)).text);
  }
  const [byOidc, byPassword, withFlash, halfway] = [
    new Browser(),
    new Browser(),
    new Browser(),
    new Browser(),
  ];
  running = old;
  await byOidc.logIn(`${front.url}/oidc`, "1");
  await byPassword.visit(`${front.url}/login?username=2&password=right`);
  const failed = await fetch(`${front.url}/login?username=3&password=no`, { redirect: "manual" });
  withFlash.cookies.set(
    "connect.sid",
    /=([^;]*)/.exec(failed.headers.getSetCookie().join())?.[1] ?? "",
  );
  const loginPage = await halfway.visit(`${front.url}/oidc`);

  for (running of [[...old.slice(1), ...moved.slice(1)], moved]) {
    for (const browser of [byOidc, byOidc])
      expect(await home(browser)).toMatchObject({ user: { id: 1 } });
    for (const browser of [byPassword, byPassword])
      expect(await home(browser)).toMatchObject({ user: { id: 2 } });
  }

  expect(await home(withFlash)).toMatchObject({ errors: ["Wrong password"] });
  await halfway.submit(await halfway.submit(loginPage, { login: "4", password: "any" }));
  for (const browser of [halfway, halfway])
    expect(await home(browser)).toMatchObject({ user: { id: 4 } });
  const token = halfway.cookies.get("coatcheck-session");
  await halfway.logOutAt(provider);
  for (const sessions of clients) {
    await eventually(async () => (await sessions.validate(token)).kind === "invalid");
  }
  expect(await home(halfway)).not.toHaveProperty("user");
});

it(
  `shows no stale value in ${REDIRECTS} redirects to the other instance`,
  { timeout: 600_000 },
  async () => {
    const { instances } = await startTwice();

    const stale = await countOf(REDIRECTS, () => {
      const visitor = new Visitor(instances);
      return async (index) => (await visitor.open(`/set?cart=${index}`)).cart !== String(index);
    });

    expect(stale).toBe(0);
  },
);

it(
  `leaves no live session after ${RACES} races of a write against a logout`,
  { timeout: 600_000 },
  async () => {
    const { instances, sessions } = await startTwice();
    const statuses = new Set<string>();

    const live = await countOf(RACES, () => async (id) => {
      const visitor = new Visitor(instances);
      await visitor.read(`/login?username=${id}&password=right`);
      const sessionId = sessionIdOf(visitor.token ?? "") ?? "";
      const race = id % 2 === 0 ? ["/set?cart=coat", "/logout"] : ["/logout", "/set?cart=coat"];
      for (const result of await Promise.all(race.map((path) => visitor.read(path))))
        statuses.add(result.slice(0, 3));
      const listed = await sessions.list(String(id));
      return listed.sessions.length > 0 || (await sessions.get(sessionId)).state === "active";
    });

    expect(live).toBe(0);
    // A write that loses the race is refused.
    expect([...statuses].filter((status) => status !== "401")).toEqual(["302"]);
  },
);

it(
  `brings no role back in ${DEMOTIONS} races of a demotion against writes into the same object`,
  { timeout: 600_000 },
  async () => {
    const { instances, sessions } = await startTwice((app) => {
      app.get("/visit", async (request, response) => {
        await sleep(Number(request.query["before"]));
        if ("renew" in request.query) await renew(request);
        await sleep(Number(request.query["after"]));
        (request.session.cart as { visits: number }).visits += 1;
        response.end();
      });
    });
    const statuses = new Set<string>();
    function as(role: string) {
      return { set: { cart: JSON.stringify({ role, visits: 0 }) } };
    }

    const returned = await countOf(DEMOTIONS, () => async (id) => {
      const visitor = new Visitor(instances);
      await visitor.read(`/login?username=${id}&password=right`);
      await sessions.updateSubject(id, { ...as("admin"), propagation: "everywhere" });
      const path = `/visit?before=${(id % 5) * 20}&after=${(id % 7) * 20}`;
      const requests = (id % 3 === 0 ? [`${path}&renew`] : [path, path]).map((each) =>
        visitor.read(each),
      );
      await sleep((id % 11) * 10);
      await sessions.updateSubject(id, as("guest"));
      for (const result of await Promise.all(requests)) statuses.add(result);
      const [only, ...others] = (await sessions.list(id)).sessions;
      expect([only?.state, others]).toEqual(["active", []]);
      return only?.attributes.get("cart")?.includes("guest") !== true;
    });

    expect(returned).toBe(0);
    expect([...statuses]).toEqual(["200 "]);
  },
);
