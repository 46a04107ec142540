import { sessionIdOf } from "@coatcheck/client";
import type { Request } from "express";
import { describe, expect, it } from "vitest";

import { ShiftedClock } from "../../kit/time/shifted-clock.ts";
import { call, changing, openShop, pause, renew } from "./shop.ts";

const DAY_MS = 86_400_000;

describe("with Passport and connect-flash", () => {
  it("shows a flash message once", async () => {
    const { visitor } = await openShop();

    expect(await visitor.open("/login?username=7&password=no")).toMatchObject({
      errors: ["Wrong password"],
    });
    expect(await visitor.open()).toMatchObject({ errors: [] });
  });

  it("logs in with a numeric id, keeps the cart and ends the visitor's session", async () => {
    const { visitor, stored } = await openShop();
    const before = await visitor.open("/set?cart=coat");
    const thief = visitor.copy();

    const after = await visitor.logIn(0);

    expect(after).toMatchObject({ user: { id: 0 }, cart: "coat" });
    expect(after.id).not.toBe(before.id);
    expect(await stored()).toMatchObject({ subject: "0", policy: "express-session" });
    expect((await stored()).attributes.get("cart")).toBe("coat");
    expect((await stored()).device).toMatchObject({
      ipAddress: expect.stringContaining("127.0.0.1") as string,
      userAgent: "node",
    });
    expect(await stored(thief)).toMatchObject({ state: "revoked" });
  });

  it("revokes the session at logout", async () => {
    const { visitor, stored } = await openShop();
    await visitor.logIn(7);
    const thief = visitor.copy();

    expect((await visitor.open("/logout")).user).toBeUndefined();

    expect(await stored(thief)).toMatchObject({ ended: { reason: "user-logout" } });
  });

  it("allows a user more than three sessions, and names that look like secrets", async () => {
    const { visitor, sessions } = await openShop();
    for (const each of [1, 2, 3, 4].map(() => visitor.copy())) {
      await each.open("/set?password=x&csrfSecret=y");
      await each.logIn(7);
    }

    expect((await sessions.list("7")).sessions).toHaveLength(4);
  });

  it("logs in a session that was created without the adapter", async () => {
    const { visitor, sessions } = await openShop();
    const { token } = await sessions.create({ subject: "7", attributes: { cart: "1.10" } });
    visitor.jar.setCookieSync(
      `__Host-session=${token.reveal()}; Secure; Path=/`,
      "https://shop.example",
    );

    expect(await visitor.open("/set?theme=dark")).toMatchObject({
      user: { id: "7" },
      cart: "1.10",
    });
    expect(visitor.token).toBe(token.reveal());
  });

  it("ignores the session of an application with another client id", async () => {
    const { visitor, sessions } = await openShop({ clientId: "admin" });
    const { token } = await sessions.create({ subject: "7", clientId: "shop" });
    visitor.jar.setCookieSync(
      `__Host-session=${token.reveal()}; Secure; Path=/`,
      "https://shop.example",
    );

    expect((await visitor.open("/logout")).user).toBeUndefined();
    expect(await sessions.validate(token)).toMatchObject({ kind: "valid" });
  });
});

describe("the subject", () => {
  const options = { subject: (values: Record<string, unknown>) => values["userId"] };

  it("ends the old session when it is set, changed or removed without regenerate", async () => {
    const { visitor, stored } = await openShop(options, (app) => {
      app.get(
        "/leave",
        changing((request) => delete request.session.userId),
      );
    });
    const { id } = await visitor.open("/set?cart=coat");

    for (const [path, subject] of [
      ["/set?userId=1", "1"],
      ["/set?userId=2", "2"],
      ["/leave", ""],
    ]) {
      const before = visitor.copy();
      expect(await visitor.open(path)).toMatchObject({ cart: "coat", id });
      expect(await stored()).toMatchObject({ subject, state: "active" });
      expect(await stored(before)).toMatchObject({ state: "revoked" });
    }
  });

  it("must be a string or an integer", async () => {
    const { visitor } = await openShop(options);

    expect(await visitor.read("/set?userId=1&userId=2")).toMatch(
      /^500 .*Pass a `subject` function/,
    );
  });

  it("takes further details of a login from the option", async () => {
    const provider = {
      issuer: "https://id.example",
      clientId: "shop",
      sessionId: "s",
      issuedAtMs: 1_000,
    };
    const { visitor, stored } = await openShop(
      {
        login: (_values, request) =>
          Promise.resolve(request.path === "/login" ? { aal: 2, provider } : undefined),
      },
      (app) => {
        app.get("/renew", changing(renew));
      },
    );
    await visitor.logIn(7);
    expect(await stored()).toMatchObject({ aal: 2, provider });

    await visitor.open("/renew");

    expect(await stored()).toMatchObject({ subject: "7", aal: 2, provider });
  });
});

describe("concurrent requests", () => {
  it("do not overwrite each other's keys", async () => {
    const slow = pause();
    const { visitor, stored } = await openShop({}, (app) => {
      app.get(
        "/slow",
        slow.handler,
        changing((request) => (request.session.theme = "dark")),
      );
    });
    await visitor.open("/set?cart=old&theme=light");
    const pending = visitor.read("/slow");
    await slow.reached;

    await visitor.open("/set?cart=new");
    slow.release();
    await pending;

    expect(await visitor.open()).toMatchObject({ cart: "new", theme: "dark" });
    expect(await stored()).toMatchObject({ version: 3 });
  });

  it.each<[string, (request: Request) => unknown]>([
    ["a change", (request) => (request.session.theme = "dark")],
    [
      "an explicit save",
      async (request) => {
        request.session.theme = "dark";
        await call(request, "save");
      },
    ],
    ["another user", (request) => Object.assign(request.session, { passport: { user: 8 } })],
    ["a longer lifetime", (request) => (request.session.cookie.maxAge = 30 * DAY_MS)],
    ["a reload", (request) => call(request, "reload")],
    ["a regeneration that copies the data", renew],
  ])("cannot bring back a revoked session by %s", async (_name, change) => {
    const slow = pause();
    const { visitor, sessions } = await openShop({}, (app) => {
      app.get("/slow", slow.handler, changing(change));
    });
    await visitor.logIn(7);
    const pending = visitor.read("/slow");
    await slow.reached;

    await sessions.revokeSubject("7");
    slow.release();

    expect(await pending).toMatch(/^401 error/);
    for (const user of ["7", "8"]) expect((await sessions.list(user)).sessions).toEqual([]);
  });
});

describe("a request that overlaps a new login", () => {
  it("does not clear the new cookie when its own session has ended", async () => {
    const slow = pause();
    const { visitor } = await openShop({}, (app) => {
      app.get(
        "/slow",
        slow.handler,
        changing((request) => (request.session.theme = "dark")),
      );
    });
    visitor.instances = visitor.instances.slice(0, 1);
    await visitor.logIn(7);
    const pending = visitor.read("/slow");
    await slow.reached;

    await visitor.open("/logout");
    await visitor.logIn(7);
    slow.release();

    expect(await pending).toMatch(/^401/);
    expect(await visitor.open()).toMatchObject({ user: { id: 7 } });
  });

  it("gets a new cookie only once the browser seems to have missed the login's", async () => {
    const clock = new ShiftedClock();
    const { visitor } = await openShop({ clock, saveUninitialized: true });
    visitor.instances = visitor.instances.slice(0, 1);
    await visitor.open();
    const late = visitor.copy();
    await visitor.logIn(7);

    const responses = [await late.send("/"), await late.send("/set?cart=hat")];
    expect(responses.map(({ status, headers }) => [status, headers.getSetCookie()])).toEqual([
      [200, []],
      [401, []],
    ]);

    clock.shiftMs = 10_001;
    expect(await late.open("/set?cart=hat")).toMatchObject({ cart: "hat" });
  });

  it("keeps the user logged in if several requests lengthen the lifetime", async () => {
    const { visitor } = await openShop({}, (app) => {
      app.get(
        "/remember",
        changing((request) => (request.session.cookie.maxAge = 30 * DAY_MS)),
      );
    });
    await visitor.logIn(7);

    const responses = await Promise.all([1, 2, 3, 4].map(() => visitor.send("/remember")));

    expect(responses.map(({ status }) => status)).toEqual([302, 302, 302, 302]);
    expect(await visitor.open()).toMatchObject({ user: { id: 7 } });
  });
});

describe("req.session", () => {
  it.each([["a"], ["7"], ["true"], ['"a"'], [" 1"], ["\ud800"], [7], [null], [{ a: ["1", 1] }]])(
    "returns the value %j unchanged",
    async (cart) => {
      const { visitor } = await openShop({}, (app) => {
        app.get(
          "/put",
          changing((request) => (request.session.cart = cart)),
        );
      });

      expect((await visitor.open("/put")).cart).toEqual(cart);
    },
  );

  it("reloads a change that another service made without invalidating caches", async () => {
    const { visitor, sessions } = await openShop({}, (app) => {
      app.get("/reload", async (request, response) => {
        await sessions.update(sessionIdOf(visitor.token ?? "") ?? "", { set: { cart: "new" } });
        await call(request, "reload");
        response.send(request.session.cart);
      });
    });
    await visitor.open("/set?cart=old");

    expect(await visitor.read("/reload")).toBe("200 new");
  });

  it.each<[string, (request: Request) => unknown]>([
    [
      "destroy without waiting",
      (request) => (request.session as { destroy: () => unknown }).destroy(),
    ],
    ["regenerate", (request) => call(request, "regenerate")],
    ["an expired cookie", (request) => (request.session.cookie.maxAge = 0)],
    ["unset", (request) => Reflect.set(request, "session", null)],
  ])("is revoked before the response by %s", async (_name, change) => {
    const { visitor, stored } = await openShop({ unset: "destroy" }, (app) => {
      app.get("/end", changing(change));
    });
    await visitor.logIn(7);
    const thief = visitor.copy();

    expect(await visitor.read("/end")).toMatch(/^302/);

    expect(await stored(thief)).toMatchObject({ state: "revoked" });
    expect((await visitor.open()).user).toBeUndefined();
  });

  it("cannot be saved after it was destroyed", async () => {
    const { visitor, sessions } = await openShop({}, (app) => {
      app.get("/end", async (request, _response, next) => {
        const { session } = request;
        await call(request, "destroy");
        session.save(next);
      });
    });
    await visitor.logIn(7);

    expect(await visitor.read("/end")).toMatch(
      /^500 error: Cannot save a session that has been destroyed/,
    );
    expect((await sessions.list("7")).sessions).toEqual([]);
  });

  it("keeps its id from the first request, and is saved unchanged only if asked", async () => {
    const eager = await openShop({ saveUninitialized: true, genid: () => "chosen" });
    const lazy = await openShop();

    expect([(await eager.visitor.open()).id, (await eager.visitor.open()).id]).toEqual([
      "chosen",
      "chosen",
    ]);
    await lazy.visitor.open();

    expect([eager.visitor.token, lazy.visitor.token]).toEqual([expect.any(String), undefined]);
  });

  it("accepts a cross-site POST, and does not replace the cookie that it lacks", async () => {
    const { visitor } = await openShop({ saveUninitialized: true }, (app) => {
      app.post("/paid", (_request, response) => response.end());
    });

    const response = await visitor.send("/paid", {
      method: "POST",
      headers: { "sec-fetch-site": "cross-site" },
    });

    expect([response.status, response.headers.getSetCookie()]).toEqual([200, []]);
  });

  it("checks the origin if csrf is set", async () => {
    const { visitor } = await openShop({ csrf: {} });

    const response = await visitor.send("/", {
      method: "POST",
      headers: { "sec-fetch-site": "cross-site" },
    });

    expect(response.status).toBe(403);
  });
});

describe("req.session.cookie", () => {
  it("ends with the browser by default, and the session after an idle day", async () => {
    const { visitor, stored } = await openShop();
    await visitor.logIn(7);

    const { idleExpiresAtMs = 0, lastSeenAtMs } = await stored();

    expect([
      visitor.cookie("__Host-session")?.isPersistent(),
      idleExpiresAtMs - lastSeenAtMs,
    ]).toEqual([false, DAY_MS]);
  });

  it("extends the cookie and the session for “remember me”, and keeps the login's time", async () => {
    const { visitor, stored } = await openShop({}, (app) => {
      app.get(
        "/remember",
        changing((request) => (request.session.cookie.maxAge = 30 * DAY_MS)),
      );
    });
    const { id } = await visitor.logIn(7);
    const { authenticatedAtMs } = await stored();

    expect(await visitor.open("/remember")).toMatchObject({ id, user: { id: 7 } });

    const { token } = visitor;
    const { idleExpiresAtMs = 0, lastSeenAtMs, ...session } = await stored();
    expect([idleExpiresAtMs - lastSeenAtMs, session.authenticatedAtMs]).toEqual([
      30 * DAY_MS,
      authenticatedAtMs,
    ]);
    expect(Math.round((visitor.cookie("__Host-session")?.TTL() ?? 0) / DAY_MS)).toBe(30);
    await visitor.open("/remember");
    expect(visitor.token).toBe(token);
  });

  it.each([
    [false, "/", 0],
    [false, "/set?cart=new", 2],
    [true, "/", 1],
  ])("with rolling: %s, is sent by %s %i times", async (rolling, path, count) => {
    const { visitor } = await openShop({ rolling, cookie: { maxAge: DAY_MS } });
    await visitor.open("/set?cart=old");

    const cookies = (await visitor.send(path)).headers.getSetCookie();

    expect(cookies.filter((each) => /^__Host-session=cc1_.*; Expires=/.test(each))).toHaveLength(
      count,
    );
  });

  it("is not renewed by a slow request after a login has replaced it", async () => {
    const slow = pause();
    const { visitor } = await openShop({ rolling: true }, (app) => {
      app.get("/slow", slow.handler, (_request, response) => response.end());
    });
    visitor.instances = visitor.instances.slice(0, 1);
    await visitor.open("/set?cart=coat");
    const pending = visitor.read("/slow");
    await slow.reached;

    await visitor.logIn(7);
    slow.release();
    await pending;

    expect(await visitor.open()).toMatchObject({ user: { id: 7 } });
  });
});
