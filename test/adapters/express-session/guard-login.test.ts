// guarantee/fault/login-marker.test.ts races Passport's login against a reset.

import { describe, expect, it } from "vitest";

import { call, changing, openShop } from "./shop.js";

async function start() {
  const shop = await openShop({ guardLogin: ({ path }) => path === "/login" }, (app) => {
    app.get(
      "/renew",
      changing(async (request) => {
        const { passport } = request.session as { passport?: unknown };
        await call(request, "regenerate");
        if ("reset" in request.query) await shop.sessions.revokeSubject(7);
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

it("sees a key that updateSubject has changed in all sessions", async () => {
  const { visitor, sessions } = await start();
  await visitor.open("/set?theme=dark");

  await sessions.updateSubject(7, { set: { theme: "light" } });

  await expect.poll(async () => (await visitor.open()).theme).toBe("light");
});
