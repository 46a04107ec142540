import { readFileSync } from "node:fs";
import { promisify } from "node:util";

import type { LoginDetails, SessionOptions } from "@coatcheck/client/express-session";
import type { Request } from "express";
import { describe, expect, it } from "vitest";

import { ROOT } from "../../kit/process/child.ts";
import { runModule } from "../web/manual.ts";
import type { Routes } from "./application.ts";
import { changing, collectWarnings, openMigration, openShop, renew } from "./shop.ts";

type Done = (error: null, user: unknown) => unknown;

const HOUR_MS = 3_600_000;
const GUARDED = { guardLogin: ({ path }: Request) => path === "/login" };

function logIn(request: Request): Promise<void> {
  return promisify((done: (error?: Error) => void) => {
    request.login({ id: 7 }, done);
  })();
}

const ROUTES: Routes = (app) => {
  app.get("/profile", changing(logIn));
  app.get("/renew", changing(renew));
  app.get(
    "/step-up",
    changing(async (request) => {
      await request.coatcheck.beginLogin();
      await logIn(request);
    }),
  );
  app.get(
    "/out-and-in",
    changing(async (request) => {
      await promisify(request.logout.bind(request) as (done: () => void) => void)();
      await logIn(request);
    }),
  );
  app.get(
    "/strong",
    changing((request) => request.coatcheck.require({ minAal: 2 })),
  );
  app.get(
    "/sensitive",
    changing((request) => request.coatcheck.require({ maxAuthAgeMs: 300_000 })),
  );
};

/** Logs a user in with `first` as the result of `login`, an hour before the test continues. */
async function start(first: LoginDetails | undefined, options: Partial<SessionOptions> = {}) {
  let details = first;
  const shop = await openShop({ login: () => details, ...options }, ROUTES);
  await shop.visitor.logIn(7);
  const before = await shop.stored();
  shop.clock.shiftMs += HOUR_MS;
  /** Opens a page at which `login` returns `next`, and returns the new session. */
  async function again(path: string, next?: LoginDetails) {
    details = next;
    const { token } = shop.visitor;
    expect((await shop.visitor.open(path)).user).toEqual({ id: 7 });
    expect(shop.visitor.token).not.toBe(token);
    return await shop.stored();
  }
  async function sensitive() {
    return (await shop.visitor.send("/sensitive")).status;
  }
  return { ...shop, before, again, sensitive };
}

const LOGIN = "/login?username=7&password=right";

describe("the authentication of a user who is logged in again", () => {
  const REPORTS = [
    { authenticatedAtMs: Date.now() - HOUR_MS },
    { authenticatedAtMs: Date.now() - 1_000, amr: ["pwd"] },
    { aal: 2, amr: ["pwd", "otp"] },
  ];

  it.each(REPORTS)("stays if login has reported %j, and now reports neither", async (first) => {
    const { before, again, sensitive } = await start(first);
    const { authenticatedAtMs, aal, amr } = before;

    for (const path of ["/profile", "/renew", "/step-up", "/profile"]) {
      expect(await again(path, { amr: ["mfa"] })).toMatchObject({ authenticatedAtMs, aal, amr });
    }
    expect(await sensitive()).toBe(403);
  });

  it.each([undefined, { aal: 2 }])("stays on a route without a marker (%j)", async (details) => {
    const { before, again, sensitive } = await start(details, GUARDED);
    const warnings = collectWarnings();

    const { authenticatedAtMs, aal } = await again("/profile", { aal: 3 });

    expect([authenticatedAtMs, aal]).toEqual([before.authenticatedAtMs, before.aal]);
    expect(warnings).toEqual([expect.stringContaining("ignored a higher AAL")]);
    expect(await sensitive()).toBe(403);
  });

  it.each([LOGIN, "/step-up"])("is renewed at %s, which has a marker", async (path) => {
    const { again, sensitive } = await start(undefined, GUARDED);
    await again("/profile");

    await again(path);

    expect(await sensitive()).toBe(302);
  });

  it.each([
    [{ aal: 1, amr: ["pwd"] }, { aal: 2 }, 2],
    [{ aal: 2, policy: "strong" }, { aal: 3 }, 3],
  ])("is renewed after %j by a login that reports %j", async (first, next, aal) => {
    const { again, sensitive } = await start(first);

    expect((await again(LOGIN, next)).aal).toBe(aal);

    expect(await sensitive()).toBe(302);
  });

  it("loses its AAL to a login that reports only a time", async () => {
    const { again, clock } = await start({ aal: 2, amr: ["otp"] });

    const session = await again(LOGIN, { authenticatedAtMs: clock.wallMs() - 1_000 });

    expect(session).toMatchObject({ aal: 0, amr: [] });
  });

  it("stays unknown if login has returned an undefined time", async () => {
    const { again } = await start({ authenticatedAtMs: undefined });

    const session = await again("/profile", { authenticatedAtMs: undefined });

    expect(session.authenticatedAtMs).toBeUndefined();
  });

  it("is renewed under an inherited policy only with a marker", async () => {
    const { again, sensitive } = await start({ policy: "secrets" }, GUARDED);

    await again("/profile");
    expect(await sensitive()).toBe(403);
    await again(LOGIN);
    expect(await sensitive()).toBe(302);
  });

  it("may be older than the max_auth_age of the policy that has accepted it", async () => {
    const { before, again, sensitive } = await start({ policy: "recent" }, GUARDED);

    const { policy, authenticatedAtMs } = await again("/profile", { policy: "recent" });

    expect([policy, authenticatedAtMs]).toEqual(["recent", before.authenticatedAtMs]);
    expect(await sensitive()).toBe(403);
  });

  it("cannot enter a policy for which it is too old", async () => {
    const { visitor, clock, sessions } = await openShop(
      { ...GUARDED, login: (_, { path }) => (path === "/login" ? {} : { policy: "recent" }) },
      ROUTES,
    );
    await visitor.logIn(7);
    clock.shiftMs += HOUR_MS;

    expect(await visitor.read("/profile")).toMatch(/^500 .*authenticated_at/);

    expect((await sessions.list(7)).sessions).toEqual([]);
  });

  it("does not survive a logout", async () => {
    const { again } = await start({ aal: 2 });

    expect((await again("/out-and-in")).aal).toBe(0);
  });

  it("stays if an older SDK has created the session", async () => {
    const { sessions, before, again, sensitive } = await start({ aal: 2 });
    const settings = JSON.parse(before.attributes.get("cookie") ?? "") as object;
    const cookie = JSON.stringify({ ...settings, isReported: undefined });
    await sessions.update(before.sessionId, { set: { cookie }, invalidateCaches: true });

    expect((await again("/profile")).aal).toBe(2);

    expect(await sensitive()).toBe(403);
  });

  it("stays unknown for a moved session on a route without a marker", async () => {
    const { visitor, at, current, stored } = await openMigration(GUARDED, ROUTES);
    await visitor.logIn(7);

    await at(current, "/profile");

    expect(await stored()).toMatchObject({ subject: "7", authenticatedAtMs: undefined });
  });
});

describe("with guardLogin, a login of the same user without a marker", () => {
  const STRONG = { aal: 2, amr: ["pwd", "otp"] };

  it.each([
    [{ aal: 1 }, { aal: 1, amr: [] }, 403],
    [
      { aal: 0, amr: ["pwd", "hwk"], authenticatedAtMs: Date.now() + HOUR_MS },
      { aal: 0, amr: ["pwd"] },
      403,
    ],
    [{ amr: ["pwd"] }, { aal: 2, amr: ["pwd"] }, 302],
    [{ authenticatedAtMs: Date.UTC(2020) }, { ...STRONG, authenticatedAtMs: Date.UTC(2020) }, 302],
  ])("steps down to %j, and renews nothing", async (next, expected, status) => {
    const { before, again, visitor } = await start(STRONG, GUARDED);
    const { authenticatedAtMs, absoluteExpiresAtMs } = before;
    const warnings = collectWarnings();

    await again("/profile", next);

    expect(warnings).toContainEqual(expect.stringContaining("weakened"));
    expect(await again("/profile", STRONG)).toMatchObject({
      authenticatedAtMs,
      absoluteExpiresAtMs,
      ...expected,
    });
    expect((await visitor.send("/strong")).status).toBe(status);
  });

  it.each([{ aal: 1 }, { authenticatedAtMs: Date.now() - 1_000 }])(
    "warns once if login repeats %j after a step-up",
    async (first) => {
      const { again, visitor } = await start(first, GUARDED);
      visitor.instances = visitor.instances.slice(1);
      const warnings = collectWarnings();
      await again("/profile", first);
      expect(warnings).toEqual([]);

      for (let round = 0; round < 2; round++) {
        await again("/step-up", STRONG);
        expect(await again("/profile", first)).toMatchObject(first);
      }

      expect(warnings).toEqual([expect.stringMatching(/weakened.*checked the credential/)]);
    },
  );

  it("keeps a step-up with the manual's login, although Passport stores the whole user", async () => {
    const manual = readFileSync(`${ROOT}docs/reference/express-session.md`, "utf8");
    const example = /### Log the same user in again[^]*?```js\n([^]*?)```/.exec(manual)?.[1];
    let options: Partial<SessionOptions> = {};
    await runModule(example ?? "", {
      sessions: undefined,
      session: (_sessions: unknown, given: Partial<SessionOptions>) => (options = given),
    });
    options = { ...options, guardLogin: ({ path }) => path === "/verify" };
    const { visitor, stored } = await openShop(options, (app, passport) => {
      for (const list of ["_serializers", "_deserializers"])
        Reflect.set(passport, list, [(user: unknown, done: Done) => done(null, user)]);
      app.get("/verify", (request, response, next) => {
        const proof = { aal: Number(request.query["aal"]), authenticatedAtMs: Date.now() };
        Object.assign(response.locals, proof);
        request.login(request.user ?? { id: 7, ...proof }, next);
      });
      app.get("/profile", (request, _response, next) => {
        request.login(request.user ?? {}, next);
      });
    });
    await visitor.send("/verify?aal=1");
    await visitor.send("/verify?aal=2");
    const { sessionId, authenticatedAtMs } = await stored();

    await visitor.send("/profile");

    expect(await stored()).toMatchObject({ aal: 2, authenticatedAtMs });
    expect((await stored()).sessionId).not.toBe(sessionId);
  });

  it.each([
    ["a later authenticatedAtMs", { authenticatedAtMs: Date.now() + HOUR_MS }],
    ["a new AMR", { amr: ["hwk"] }],
    ["a later notAfterMs", { notAfterMs: Date.now() + 9 * HOUR_MS }],
  ])("ignores %s, with one warning", async (what, next) => {
    const { before, again, visitor } = await start(
      { ...STRONG, notAfterMs: Date.now() + 8 * HOUR_MS },
      GUARDED,
    );
    const { authenticatedAtMs, absoluteExpiresAtMs } = before;
    visitor.instances = visitor.instances.slice(1);
    const warnings = collectWarnings();

    await again("/profile", next);

    expect(await again("/profile", next)).toMatchObject({
      ...STRONG,
      authenticatedAtMs,
      absoluteExpiresAtMs,
    });
    expect(warnings).toEqual([expect.stringMatching(`ignored ${what} .*beginLogin`)]);
  });

  it.each([undefined, { policy: "secrets" }, { absoluteTimeoutMs: 8 * HOUR_MS }])(
    "keeps the deadline of %j exactly",
    async (details) => {
      const { before, again, clock } = await start(details, GUARDED);

      for (const next of [undefined, undefined, details, details, undefined]) {
        clock.shiftMs += 60_000;
        for (const path of ["/profile", "/renew"])
          expect((await again(path, next)).absoluteExpiresAtMs).toBe(before.absoluteExpiresAtMs);
      }
    },
  );

  it("may report an earlier time under a policy's max_auth_age", async () => {
    const { again } = await start({ policy: "recent" }, GUARDED);
    const earlier = { authenticatedAtMs: Date.UTC(2020) };

    expect(await again("/profile", earlier)).toMatchObject(earlier);
  });

  it("leaves a later real login its full timeout", async () => {
    const { before, again } = await start(undefined, GUARDED);
    await again("/profile");

    const { absoluteExpiresAtMs } = await again(LOGIN);

    expect(absoluteExpiresAtMs).toBeGreaterThanOrEqual(before.absoluteExpiresAtMs + HOUR_MS);
  });
});

describe("the private attributes of a user who is logged in again", () => {
  const FIRST = { refresh_token: "r0", id_token: "i0" };
  const NEWEST = { refresh_token: "r2", access_token: "a2", id_token: "i0" };

  async function refreshed() {
    const shop = await start({ aal: 2, privateAttributes: FIRST }, { policy: "secrets" });
    for (const number of [1, 2]) {
      const setPrivate = { refresh_token: `r${number}`, access_token: `a${number}` };
      await shop.sessions.update(shop.before.sessionId, { setPrivate });
    }
    async function secretsAfter(path: string, privateAttributes?: Record<string, string>) {
      const { sessionId } = await shop.again(path, privateAttributes && { privateAttributes });
      return Object.fromEntries(await shop.sessions.getPrivate(sessionId));
    }
    return { ...shop, secretsAfter };
  }

  it("stay, and so does the AAL", async () => {
    const { secretsAfter, stored } = await refreshed();

    for (const returned of [undefined, FIRST, undefined, { refresh_token: "r0" }]) {
      expect(await secretsAfter("/profile", returned)).toEqual(NEWEST);
    }
    expect((await stored()).aal).toBe(2);
  });

  it("get a new value that comes with a spent one", async () => {
    const { secretsAfter } = await refreshed();

    expect(await secretsAfter("/profile", { ...FIRST, at: "1" })).toEqual({ ...NEWEST, at: "1" });
  });

  it("get a new value that comes with a current one", async () => {
    const { secretsAfter } = await refreshed();

    const secrets = await secretsAfter("/profile", { id_token: "i0", at: "1" });

    expect(secrets).toEqual({ ...NEWEST, at: "1" });
  });

  it("stay if login returns a refreshed value again after the next refresh", async () => {
    const { secretsAfter, sessions, stored } = await refreshed();
    await secretsAfter("/profile", { refresh_token: "r2" });
    await sessions.update((await stored()).sessionId, { setPrivate: { refresh_token: "r3" } });

    const secrets = await secretsAfter("/profile", { refresh_token: "r2" });

    expect(secrets).toEqual({ ...NEWEST, refresh_token: "r3" });
  });

  it("are replaced by those of a new login", async () => {
    const { secretsAfter } = await refreshed();

    expect(await secretsAfter(LOGIN, { refresh_token: "n0" })).toEqual({ refresh_token: "n0" });
  });

  it("do not survive a logout", async () => {
    const { secretsAfter } = await refreshed();

    expect(await secretsAfter("/out-and-in")).toEqual({});
  });

  it("do not reach another user", async () => {
    const { again, visitor, sessions, stored } = await refreshed();
    await again("/profile");

    await visitor.logIn(8);

    expect((await sessions.getPrivate((await stored()).sessionId)).size).toBe(0);
  });
});

it("keeps the session if a login of another user without regenerate has no marker", async () => {
  const { visitor } = await openShop(GUARDED, (app) => {
    app.get(
      "/impersonate",
      changing((request) => Object.assign(request.session, { passport: { user: 8 } })),
    );
  });
  await visitor.logIn(7);

  expect(await visitor.read("/impersonate")).toMatch(/^500 .*guardLogin/);

  expect((await visitor.open()).user).toEqual({ id: 7 });
});

it("gives a login's cookie its lifetime if the handler then unsets req.session", async () => {
  const { visitor } = await openShop({ cookie: { maxAge: HOUR_MS } }, (app) => {
    app.get(
      "/unset",
      changing(async (request) => {
        await logIn(request);
        Reflect.set(request, "session", null);
      }),
    );
  });

  await visitor.send("/unset");

  expect(visitor.cookie("__Host-session")?.TTL()).toBeGreaterThan(HOUR_MS / 2);
  expect(visitor.cookie("__Host-session")?.isPersistent()).toBe(true);
});

it("ends the session if the handler expires a JSON copy of its cookie", async () => {
  const { visitor, sessions } = await openShop({ cookie: { maxAge: HOUR_MS } }, (app) => {
    app.get(
      "/expire",
      changing((request) => {
        Object.assign(request.session, JSON.parse(JSON.stringify(request.session)));
        Object.assign(request.session.cookie, { expires: new Date(0) });
      }),
    );
  });
  await visitor.logIn(7);

  expect((await visitor.open("/expire")).user).toBeUndefined();

  expect((await sessions.list(7)).sessions).toEqual([]);
});
