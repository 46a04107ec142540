// Which logins of a user who is already logged in count as an authentication.

import { promisify } from "node:util";

import type { SessionOptions } from "@coatcheck/client/express-session";
import type { Request } from "express";
import { describe, expect, it } from "vitest";

import type { Routes } from "./application.ts";
import { changing, collectWarnings, openMigration, openShop, renew } from "./shop.ts";

const HOUR_MS = 3_600_000;
const LOGIN = "/login?username=7&password=right";

function logIn(request: Request): Promise<void> {
  return promisify((done: (error?: Error) => void) => {
    request.login({ id: 7 }, done);
  })();
}

function logOut(request: Request): Promise<void> {
  return promisify(request.logout.bind(request) as (done: () => void) => void)();
}

/** `/verify` stands for a route that checks a credential, and reports its query in `res.locals`. */
async function verify(request: Request): Promise<void> {
  const { begin, out, ...proof } = request.query;
  if (begin !== undefined) await request.coatcheck.beginLogin();
  if (out !== undefined) await logOut(request);
  for (const [key, value] of Object.entries(proof))
    Object.assign(request.res?.locals ?? {}, { [key]: Number(value) });
  await logIn(request);
}

const ROUTES: Routes = (app) => {
  const routes: Record<string, (request: Request) => unknown> = {
    "/profile": logIn,
    "/renew": renew,
    "/out-and-in": (request) => logOut(request).then(() => logIn(request)),
    "/verify": verify,
    "/sensitive": (request) => request.coatcheck.require({ maxAuthAgeMs: 300_000 }),
  };
  for (const [path, handler] of Object.entries(routes)) app.get(path, changing(handler));
};

/** A `login` option that reports what the handler has checked. */
const REPORTING: Partial<SessionOptions> = {
  login: (_values, { res }) => ({
    authenticatedAtMs: res?.locals["authenticatedAtMs"] as number,
    aal: res?.locals["aal"] as number,
  }),
};

/** Logs a user in at one instance, an hour before the test continues. */
async function start(options: Partial<SessionOptions> = {}, first = LOGIN) {
  const shop = await openShop(options, (app, passport) => {
    ROUTES(app, passport);
    app.get(
      "/end-all",
      changing((request) => shop.sessions.revokeSubject(7).then(() => logIn(request))),
    );
  });
  const warnings = collectWarnings();
  shop.visitor.instances = [await shop.start()];
  await shop.visitor.open(first);
  const before = await shop.stored();
  shop.clock.shiftMs += HOUR_MS;
  /** Opens a page that logs the user in again, and returns what the new session has gained. */
  async function again(path: string) {
    const { token } = shop.visitor;
    expect((await shop.visitor.open(path)).user).toEqual({ id: 7 });
    expect(shop.visitor.token).not.toBe(token);
    const { aal, absoluteExpiresAtMs } = await shop.stored();
    const isRecent = (await shop.visitor.send("/sensitive")).status === 302;
    return { isRecent, isExtended: absoluteExpiresAtMs > before.absoluteExpiresAtMs, aal };
  }
  return { ...shop, before, warnings, again };
}

const RENEWED = { isRecent: true, isExtended: true };
const KEPT = { isRecent: false, isExtended: false };

describe("step-ups that `login` reports", () => {
  function guardLogin({ path }: Request): boolean {
    return path === "/verify";
  }

  it.each([{}, { guardLogin }])("counts a reported time and AAL with %o", async (options) => {
    const first = `/verify?aal=1&authenticatedAtMs=${Date.now()}`;
    const { again, clock } = await start({ ...REPORTING, ...options }, first);

    expect(await again("/profile")).toMatchObject({ isRecent: false, aal: 1 });
    for (const aal of [1, 2, 2]) {
      clock.shiftMs += HOUR_MS;
      const path = `/verify?aal=${aal}&authenticatedAtMs=${clock.wallMs()}`;
      expect(await again(path)).toEqual({ ...RENEWED, aal });
    }
    expect(await again("/profile")).toEqual({ ...RENEWED, aal: 2 });
  });

  it("counts a higher AAL alone", async () => {
    const { again } = await start(REPORTING, "/verify?aal=1");

    expect(await again("/verify?aal=2")).toEqual({ ...RENEWED, aal: 2 });
  });

  it("counts a route that guardLogin selects", async () => {
    const { again } = await start({ guardLogin }, "/verify");

    expect(await again("/verify")).toMatchObject(RENEWED);
  });

  it.each(["/verify?begin", "/verify?begin&out"])("counts %s, with beginLogin", async (path) => {
    const { again, warnings } = await start();

    expect(await again(path)).toMatchObject(RENEWED);
    expect(warnings).toEqual([]);
  });
});

describe("a repeated login without a marker", () => {
  it.each(["/profile", "/renew", "/out-and-in", "/end-all"])(
    "renews nothing at %s",
    async (path) => {
      const { again } = await start();

      for (let round = 0; round < 2; round++) expect(await again(path)).toMatchObject(KEPT);
    },
  );

  it.each(["/renew", "/out-and-in"])("ends at the first deadline despite %s", async (path) => {
    const { again, visitor, clock } = await start({
      login: () => ({ absoluteTimeoutMs: 2 * HOUR_MS }),
    });
    await again(path);

    clock.shiftMs += HOUR_MS + 1_000;

    expect((await visitor.open()).user).toBeUndefined();
    await visitor.logIn(7);
    expect((await visitor.send("/sensitive")).status).toBe(302);
  });

  it.each([{ aal: 1 }, { aal: 2, amr: ["otp"] }, { aal: 2, authenticatedAtMs: Date.now() - 0.5 }])(
    "renews nothing if login always returns %j",
    async (details) => {
      const { again } = await start({ login: () => details });

      for (const path of ["/profile", "/renew", "/out-and-in"])
        expect(await again(path)).toEqual({ ...KEPT, aal: details.aal });
    },
  );

  it.each(["/profile", "/out-and-in"])(
    "gives a moved session the AAL but no time at %s, if login always returns aal: 1",
    async (path) => {
      const { visitor, at, current, stored } = await openMigration(
        { login: () => ({ aal: 1 }) },
        ROUTES,
      );
      collectWarnings();
      await visitor.logIn(7);

      await at(current, path);

      expect(await stored()).toMatchObject({ subject: "7", authenticatedAtMs: undefined, aal: 1 });
    },
  );

  it("leaves a later real login its full timeout after a logout and login", async () => {
    const { again } = await start();
    await again("/out-and-in");

    expect(await again("/verify?begin")).toMatchObject(RENEWED);
  });

  it("names beginLogin once if the user is refused right after logging in again", async () => {
    const { again, visitor, warnings } = await start();
    expect((await visitor.send("/sensitive")).status).toBe(403);
    expect(warnings).toEqual([]);

    for (let round = 0; round < 2; round++) expect(await again(LOGIN)).toMatchObject(KEPT);

    expect(warnings).toEqual([expect.stringMatching(/maxAuthAgeMs.*coatcheck\.beginLogin\(\)/)]);
  });
});
