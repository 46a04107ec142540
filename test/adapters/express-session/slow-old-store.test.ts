// A request waits on the old store while the same browser's other requests change its session.

import type { SessionOptions } from "@coatcheck/client/express-session";
import expressSession from "express-session";
import { describe, expect, it, vi } from "vitest";

import { call, changing, openMigration, renew, userIdOf } from "./shop.ts";

type Stall = "get" | "the result of get" | "touch" | "destroy";

const LOGIN = "/login?username=7&password=right";

/** Delays one call to the store. The promise resolves with the function that continues it. */
function stall(store: expressSession.Store, what: Stall): Promise<() => void> {
  const method = what === "the result of get" ? "get" : what;
  const methods = store as unknown as Record<typeof method, (...args: unknown[]) => void>;
  const original = methods[method].bind(store);
  return new Promise((resolve) => {
    vi.spyOn(methods, method).mockImplementationOnce((...args) => {
      if (what === method) resolve(original.bind(store, ...args));
      else {
        const done = args[1] as (...results: unknown[]) => void;
        original(args[0], (...results: unknown[]) => {
          resolve(done.bind(store, ...results));
        });
      }
    });
  });
}

async function start(options: Partial<SessionOptions> = {}) {
  const shop = await openMigration(
    { saveUninitialized: true, ...options },
    (app) => {
      app.get("/renew", changing(renew));
      app.get(
        "/rotate",
        changing((request) => request.coatcheck.rotate({ trigger: "privilege-change" })),
      );
      app.get(
        "/end",
        changing((request) => call(request, "destroy")),
      );
    },
    new expressSession.MemoryStore(),
  );
  /** Sends `paths` while a request to `slowPath` waits, and returns that request's response. */
  async function overlap(what: Stall, slowPath: string, paths: readonly string[]) {
    shop.visitor.instances = [shop.current];
    const stalled = stall(shop.oldStore, what);
    const pending = shop.visitor.send(slowPath);
    const proceed = await stalled;
    for (const path of paths) await shop.visitor.open(path);
    proceed();
    return await pending;
  }
  return { ...shop, overlap };
}

describe.each(["has moved", "has not moved yet"])("a visitor whose session %s", (phase) => {
  describe.each<Stall>(["get", "the result of get", "touch"])("with a delay in %s", (what) => {
    it.each([
      { before: "/set?cart=coat", slow: "/", paths: [LOGIN] },
      { before: "/set?cart=coat", slow: "/set?theme=dark", paths: [LOGIN] },
      { before: LOGIN, slow: "/", paths: ["/renew"] },
      { before: LOGIN, slow: "/set?theme=dark", paths: ["/rotate"] },
      { before: LOGIN, slow: "/", paths: ["/end", LOGIN] },
    ])("stays logged in after $paths overtakes $slow", async ({ before, slow, paths }) => {
      const { visitor, current, sessions, at, overlap } = await start();
      await visitor.open(before);
      if (phase === "has moved") await at(current);

      const { status } = await overlap(what, slow, paths);

      expect(status).toBeLessThan(500);
      expect((await visitor.open()).user).toEqual({ id: 7 });
      expect((await sessions.list(7)).sessions).toHaveLength(1);
    });

    it("stays logged out after a logout", async () => {
      const { visitor, current, sessions, at, overlap } = await start();
      await visitor.logIn(7);
      if (phase === "has moved") await at(current);

      await overlap(what, "/set?theme=dark", ["/logout"]);

      expect((await visitor.open()).user).toBeUndefined();
      expect((await sessions.list(7)).sessions).toEqual([]);
    });
  });

  it("completes both requests of a double click on logout", async () => {
    const { visitor, current, at, overlap } = await start();
    await visitor.logIn(7);
    if (phase === "has moved") await at(current);

    expect((await overlap("get", "/logout", ["/logout"])).status).toBe(302);

    expect((await visitor.open()).user).toBeUndefined();
  });

  it("refuses a write that a login has overtaken", async () => {
    const { visitor, current, at, overlap } = await start();
    await visitor.open("/set?cart=coat");
    if (phase === "has moved") await at(current);

    expect((await overlap("get", "/set?theme=dark", [LOGIN])).status).toBe(401);
  });

  it("stays logged in after a login without regenerate", async () => {
    const { visitor, current, at, stored, overlap } = await start({ subject: userIdOf });
    await visitor.open("/set?cart=coat");
    if (phase === "has moved") await at(current);

    await overlap("get", "/", ["/set?userId=ada"]);

    expect(await stored()).toMatchObject({ subject: "ada", state: "active" });
  });
});

it("keeps a login whose slow destroy another request overtakes", async () => {
  const { visitor, current, at, overlap } = await start();
  await visitor.open("/set?cart=coat");
  await at(current);

  await overlap("destroy", LOGIN, ["/"]);

  expect(await visitor.open()).toMatchObject({ user: { id: 7 }, cart: "coat" });
});

it("keeps a login that overtakes the slow destroy of a session with the wrong subject", async () => {
  const shop = await start();
  await shop.visitor.open("/set?userId=ada");
  await shop.at(shop.current);
  shop.visitor.instances = [await shop.start({ ...shop.newOptions, subject: userIdOf })];
  const stalled = stall(shop.oldStore, "destroy");
  const pending = shop.visitor.send("/");
  const proceed = await stalled;

  await shop.visitor.open("/set?userId=bob");
  proceed();
  await pending;

  expect(await shop.stored()).toMatchObject({ subject: "bob", state: "active" });
});

it("shows a login at an old instance to both of two concurrent requests", async () => {
  const { visitor, old, current, at, overlap } = await start();
  await visitor.open("/set?cart=coat");
  await at(current);
  await at(old, LOGIN);

  const response = await overlap("get", "/", ["/"]);

  expect(await response.json()).toMatchObject({ user: { id: 7 } });
});

it("keeps each browser's login from its late request that has only the old cookie", async () => {
  const { visitor, old, current, clock, at } = await start();

  for (const browser of [visitor.copy(), visitor.copy()]) {
    await at(old, "/set?cart=coat", browser);
    const late = browser.copy();
    await at(current, LOGIN, browser);
    late.instances = [current];

    expect((await late.send("/")).headers.getSetCookie()).toEqual([]);
    clock.shiftMs += 10_001;
  }
});
