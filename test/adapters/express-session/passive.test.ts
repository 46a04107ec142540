import type { SessionOptions } from "@coatcheck/client/express-session";
import { expect, it, vi } from "vitest";

import type { Routes } from "./application.ts";
import { call, collectWarnings, openMigration, openShop } from "./shop.ts";

const options: Partial<SessionOptions> = {
  passive: ({ query }) => "poll" in query,
  rolling: true,
  cookie: { maxAge: 600_000 },
};

const routes: Routes = (app) => {
  app.get("/lifetime/:ms", async (request, response) => {
    request.session.cookie.maxAge = Number(request.params.ms);
    if ("save" in request.query) await call(request, "save");
    response.end();
  });
  app.get("/unset", (request, response) => {
    Reflect.set(request, "session", null);
    response.end();
  });
};

it.for([
  "/?poll",
  "/set?poll",
  "/unset?poll",
  "/lifetime/900000?poll",
  "/lifetime/500000?poll&save",
])("renews neither the cookie nor the idle timeout at %s", async (path) => {
  const { visitor, clock, start, sessions } = await openShop(options, routes);
  await visitor.logIn(7);
  const tab = visitor.copy();
  tab.instances = [await start({}, sessions)];

  clock.shiftMs += 400_000;
  const { status, headers } = await tab.send(path);
  // Closing reports the pending touches.
  await sessions.close();
  clock.shiftMs += 300_000;

  expect(status).toBeLessThan(400);
  expect(headers.getSetCookie().join()).not.toContain("__Host-session=");
  expect((await visitor.open()).user).toBeUndefined();
});

it("lets a passive request save data and end its session", async () => {
  const { visitor } = await openShop(options, routes);
  await visitor.logIn(7);

  expect((await visitor.open("/set?poll&cart=hat")).cart).toBe("hat");
  await visitor.send("/lifetime/0?poll");
  expect(visitor.token).toBeUndefined();
});

it("does not let a forwarded header prevent a shorter lifetime", async () => {
  const { visitor, stored } = await openShop(options, routes);
  await visitor.logIn(7);

  const headers = {
    authorization: `Bearer ${visitor.token ?? ""}`,
    "coatcheck-forwarded": "passive=1",
  };
  await visitor.send("/lifetime/60000", { headers });

  const { idleExpiresAtMs, lastSeenAtMs } = await stored();
  expect(idleExpiresAtMs).toBe(lastSeenAtMs + 60_000);
});

it("saves no uninitialized session for a passive request", async () => {
  const { visitor } = await openShop({ ...options, saveUninitialized: true });

  expect((await visitor.send("/?poll")).headers.getSetCookie()).toEqual([]);
});

it("follows the old record without touching it", async () => {
  const { visitor, oldStore, at, current } = await openMigration(options);
  const { id } = await visitor.logIn(7);
  const touch = vi.spyOn(oldStore, "touch");

  await at(current, "/?poll");
  expect((await at(current, "/?poll")).user).toEqual({ id: 7 });
  expect(touch).not.toHaveBeenCalled();
  await at(current);
  expect(touch).toHaveBeenCalledOnce();
  oldStore.destroy(id);
  expect((await at(current, "/?poll")).user).toBeUndefined();
});

it("names the option once if another request unsets req.session", async () => {
  const { visitor, start } = await openShop(options, routes);
  visitor.instances = [await start()];
  await visitor.logIn(7);
  const warnings = collectWarnings();

  await visitor.send("/unset?poll");
  expect(warnings).toEqual([]);
  await visitor.send("/unset");
  await visitor.send("/unset");
  expect(warnings).toEqual([expect.stringContaining("`passive`")]);
});

it.each([
  ["touch", () => undefined, ["`passive`"]],
  ["touch", undefined, ["`passive`"]],
  ["resetMaxAge", () => undefined, ["`passive`"]],
  ["save", () => undefined, []],
  ["reload", () => undefined, []],
  ["regenerate", () => undefined, []],
  ["destroy", () => undefined, []],
])("lets a handler set req.session.%s to %s, and warns of %j", async (method, value, names) => {
  const { visitor, start } = await openShop(options, (app) => {
    app.get("/assign", (request, response) => {
      Object.assign(request.session, { [method]: value, cart: request.query["cart"] });
      if ("unset" in request.query) Reflect.set(request, "session", null);
      response.end();
    });
  });
  visitor.instances = [await start()];
  await visitor.logIn(7);
  const warnings = collectWarnings();

  expect(await visitor.read("/assign?poll")).toBe("200 ");
  expect(await visitor.read("/assign?poll&unset=1")).toBe("200 ");
  expect(warnings).toEqual([]);
  expect(await visitor.read("/assign?cart=hat")).toBe("200 ");
  expect(await visitor.read("/assign?cart=coat")).toBe("200 ");

  expect(warnings).toEqual(names.map((name) => expect.stringContaining(name) as unknown));
  expect(await visitor.open()).toMatchObject({ user: { id: 7 }, cart: "coat" });
});
