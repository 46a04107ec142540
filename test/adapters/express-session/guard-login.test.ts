// guarantee/fault/login-marker.test.ts races Passport's login against a reset.

import { readFileSync } from "node:fs";
import { promisify } from "node:util";

import type { SessionOptions } from "@coatcheck/client/express-session";
import type { Request } from "express";
import { describe, expect, it } from "vitest";

import { asAnotherCaller } from "../../kit/clients/another-caller.ts";
import { ROOT } from "../../kit/process/child.ts";
import { runModule } from "../web/manual.ts";
import { call, changing, openShop, pause, renew } from "./shop.ts";

const GUARDED = { guardLogin: ({ path }: Request) => path === "/login" };

function logIn(request: Request, id = 7): Promise<void> {
  return promisify((done: (error?: Error) => void) => {
    request.login({ id }, done);
  })();
}

async function start() {
  const shop = await openShop(GUARDED, (app) => {
    app.get(
      "/renew",
      changing(async (request) => {
        const { passport } = request.session as { passport?: unknown };
        await call(request, "regenerate");
        if ("reset" in request.query) await asAnotherCaller(() => shop.sessions.revokeSubject(7));
        if ("own" in request.query) await request.coatcheck.beginLogin();
        Object.assign(request.session, { passport });
      }),
    );
  });
  await shop.visitor.logIn(7);
  return shop;
}

describe("with guardLogin, a regenerated login on any route", () => {
  it("does not survive a reset between the end of its old session and the new one", async () => {
    const { visitor, sessions } = await start();

    expect(await visitor.read("/renew?reset")).toMatch(/^401 /);

    expect((await sessions.list(7)).sessions).toEqual([]);
  });

  it.each(["/renew", "/renew?reset&own"])("continues at %s", async (path) => {
    const { visitor } = await start();

    expect((await visitor.open(path)).user).toEqual({ id: 7 });
  });
});

it("cannot use the marker of its own regeneration to log another user in", async () => {
  const { visitor, sessions } = await start();

  const response = await visitor.read("/LOGIN?username=8&password=right");

  expect(response).toMatch(/^500 .*guardLogin does not select/);
  expect((await sessions.list(8)).sessions).toEqual([]);
});

it("logs users in by sign-up, a provider and impersonation, with the manual's selection", async () => {
  const manual = readFileSync(`${ROOT}docs/sdk/guard-login.md`, "utf8");
  const example = /```js\n(const LOGINS[\s\S]*?)```/.exec(manual)?.[1];
  let guarded: Partial<SessionOptions> = {};
  await runModule(example ?? "", {
    sessions: undefined,
    coatcheck: (_sessions: unknown, options: Partial<SessionOptions>) => (guarded = options),
  });
  const routes = [
    ["post", "/signup"],
    ["get", "/auth/callback"],
    ["post", "/login"],
    ["post", "/impersonate"],
  ] as const;
  const { visitor } = await openShop(guarded, (app) => {
    for (const [id, [method, path]] of [...routes, ["post", "/unselected"] as const].entries()) {
      app[method](
        path,
        changing((request) => logIn(request, id + 1)),
      );
    }
  });

  for (const [id, [method, path]] of routes.entries()) {
    const { status } = await visitor.send(path, { method });
    expect([path, status, (await visitor.open()).user]).toEqual([path, 302, { id: id + 1 }]);
  }
  expect((await visitor.send("/unselected", { method: "post" })).status).toBe(500);
});

it("sees a key that updateSubject has changed in all sessions", async () => {
  const { visitor, sessions } = await start();
  await visitor.open("/set?theme=dark");

  await sessions.updateSubject(7, { set: { theme: "light" } });

  await expect.poll(async () => (await visitor.open()).theme, { timeout: 10_000 }).toBe("light");
});

it("applies updateSubject to the data that a regeneration has copied", async () => {
  const slow = pause();
  const { visitor, sessions } = await openShop(GUARDED, (app) => {
    app.get("/renew", slow.handler, changing(renew));
  });
  await visitor.logIn(7);
  await visitor.open("/set?theme=admin&cart=full");
  const renewed = visitor.open("/renew");
  await slow.reached;

  await sessions.updateSubject(7, { set: { theme: "guest" }, remove: ["cart"] });
  slow.release();

  const { user, theme, cart } = await renewed;
  expect({ user, theme, cart }).toEqual({ user: { id: 7 }, theme: "guest", cart: undefined });
});

it("applies a key that updateSubject has added to a regeneration that copies only the user", async () => {
  const slow = pause();
  const { visitor, sessions } = await openShop(GUARDED, (app) => {
    app.get("/renew", slow.handler, changing(logIn));
  });
  await visitor.logIn(7);
  await visitor.open("/set?cart=full");
  const renewed = visitor.open("/renew");
  await slow.reached;

  await sessions.updateSubject(7, { set: { theme: "guest" } });
  slow.release();

  const { user, theme, cart } = await renewed;
  expect({ user, theme, cart }).toEqual({ user: { id: 7 }, theme: "guest", cart: undefined });
});

it.each([
  ["/reset?own", "302", 1],
  ["/reset", "401", 0],
])("at %s, a login after another service's revocation gives %s", async (path, status, count) => {
  const shop = await openShop(GUARDED, (app) => {
    app.get(
      "/reset",
      changing(async (request) => {
        await asAnotherCaller(() => shop.sessions.revokeSubject(7));
        if ("own" in request.query) await request.coatcheck.beginLogin();
        await logIn(request);
      }),
    );
  });
  await shop.visitor.logIn(7);

  expect(await shop.visitor.read(path)).toMatch(new RegExp(`^${status} `));
  expect((await shop.sessions.list(7)).sessions).toHaveLength(count);
});

it.each([
  [false, "/code", "302"],
  [true, "/code", "401"],
  [false, "/code?forgets", "500"],
])(
  "a Passport login in two steps (reset between: %s) at %s gives %s",
  async (resets, path, status) => {
    const { visitor, sessions } = await openShop(GUARDED, (app) => {
      app.get(
        "/password",
        changing(async (request) => (request.session.cart = await request.coatcheck.beginLogin())),
      );
      app.get(
        "/code",
        changing(async (request) => {
          if (!("forgets" in request.query))
            request.coatcheck.continueLogin(request.session.cart as string);
          await logIn(request);
        }),
      );
    });
    await visitor.open("/password");
    if (resets) await sessions.revokeSubject(7);

    expect(await visitor.read(path)).toMatch(new RegExp(`^${status} `));
  },
);
