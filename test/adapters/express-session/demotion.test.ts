// store/redis/express-session.redis.test.ts races these requests on two instances.

import type { SessionOptions, SessionStore } from "@coatcheck/client/express-session";
import type { Request } from "express";
import { describe, expect, it, vi } from "vitest";

import { connect } from "../web/site.ts";
import { call, changing, collectWarnings, openShop, renew } from "./shop.ts";

interface Data {
  user: { role: string; visits: number };
  cart?: string;
  admin?: string;
}

const ADMIN = { role: "admin", visits: 0 };
const GUEST = { role: "guest", visits: 0 };

function dataOf(request: Request): Data {
  return request.session as unknown as Data;
}

function visit(request: Request) {
  dataOf(request).user.visits += 1;
  dataOf(request).cart = "full";
}

type Handler = (request: Request, demote: () => Promise<unknown>) => Promise<unknown>;

/** Runs a handler for an admin, and returns the stored data afterwards. */
async function run(handler: Handler, options: Partial<SessionOptions> = {}) {
  collectWarnings();
  const shop = await openShop(options, (app) => {
    app.get(
      "/promote",
      changing((request) => Object.assign(request.session, { user: ADMIN, admin: "yes" })),
    );
    app.get(
      "/run",
      changing((request) => handler(request, demote)),
    );
  });
  function demote() {
    return shop.sessions.updateSubject(7, {
      set: { user: JSON.stringify(GUEST) },
      remove: ["admin"],
    });
  }
  await shop.visitor.logIn(7);
  await shop.visitor.open("/promote");
  expect((await shop.visitor.open("/run")).user).toEqual({ id: 7 });
  const { attributes } = await shop.stored();
  const [user = "null", admin, cart] = ["user", "admin", "cart"].map((key) => attributes.get(key));
  return { user: JSON.parse(user) as unknown, admin, cart };
}

const HANDLERS: Record<string, Handler> = {
  "writes into the object": async (request, demote) => {
    await demote();
    visit(request);
  },
  "writes a removed key": async (request, demote) => {
    await demote();
    Object.assign(request.session, { admin: "still", cart: "full" });
  },
  "changes the lifetime too": async (request, demote) => {
    await demote();
    request.session.cookie.maxAge = 60_000;
    visit(request);
  },
  "saves another key first": async (request, demote) => {
    await demote();
    dataOf(request).cart = "half";
    await call(request, "save");
    visit(request);
  },
  "has saved the object before": async (request, demote) => {
    visit(request);
    await call(request, "save");
    await demote();
    visit(request);
  },
  "regenerates with a copy": async (request, demote) => {
    await demote();
    await renew(request);
    visit(request);
  },
  "has regenerated, and not saved yet": async (request, demote) => {
    await renew(request);
    expect(await demote()).toMatchObject({ updatedCount: 0 });
    visit(request);
  },
  "has regenerated and saved": async (request, demote) => {
    await renew(request);
    await call(request, "save");
    await demote();
    visit(request);
  },
  "saves its successor twice": async (request, demote) => {
    await demote();
    await renew(request);
    await call(request, "save");
    visit(request);
  },
  "regenerates twice": async (request, demote) => {
    await demote();
    await renew(request);
    await call(request, "save");
    await renew(request);
    visit(request);
  },
  "saves an anonymous session before it restores its copy": async (request, demote) => {
    const copy = Object.fromEntries(Object.entries(request.session));
    await call(request, "regenerate");
    await call(request, "save");
    await demote();
    Object.assign(request.session, copy);
    visit(request);
  },
  "changes an anonymous session before it restores its copy": async (request, demote) => {
    const copy = Object.fromEntries(Object.entries(request.session));
    await demote();
    for (const [theme, method] of (["save", "regenerate", "save", "save"] as const).entries()) {
      request.session.theme = theme;
      await call(request, method);
    }
    Object.assign(request.session, copy, { cart: "full" });
  },
  "restores a copy from before a reload": async (request, demote) => {
    const copy = Object.fromEntries(Object.entries(request.session));
    await demote();
    await call(request, "reload");
    Object.assign(request.session, copy, { cart: "full" });
  },
  "logs in again with keepSessionInfo": async (request, demote) => {
    await demote();
    visit(request);
    await new Promise((done) => {
      request.login({ id: 7 }, { session: true, keepSessionInfo: true }, done);
    });
  },
  "passes req.session to the store": async (request, demote) => {
    await demote();
    visit(request);
    await (request.sessionStore as unknown as SessionStore).set(request.sessionID, request.session);
  },
  "passes a copy of req.session to the store": async (request, demote) => {
    await demote();
    const copy = { ...Object.fromEntries(Object.entries(request.session)), cart: "full" };
    await (request.sessionStore as unknown as SessionStore).set(request.sessionID, copy);
  },
  "saves the object that it had before a reload": async (request, demote) => {
    const { session } = request;
    await demote();
    await call(request, "reload");
    session.cart = request.session.cart = "full";
    await new Promise((done) => session.save(done));
  },
  "writes back a copy of what the store returned": async (request, demote) => {
    const store = request.sessionStore as unknown as SessionStore;
    const values = await store.get(request.sessionID);
    await demote();
    await store.set(request.sessionID, { ...values, user: { ...ADMIN, visits: 1 }, cart: "full" });
  },
};

describe("updateSubject during a request", () => {
  it.each(Object.entries(HANDLERS))("holds if the handler %s", async (_, handler) => {
    expect(await run(handler)).toEqual({ user: GUEST, admin: undefined, cart: "full" });
  });

  it.each(Object.entries(HANDLERS).filter(([name]) => name.includes("regenerate")))(
    "holds with guardLogin, and logs nobody out, if the handler %s",
    async (_, handler) => {
      const stored = await run(handler, { guardLogin: ({ path }) => path === "/login" });

      expect(stored).toEqual({ user: GUEST, admin: undefined, cart: "full" });
    },
  );

  it.each<[string, (request: Request) => Promise<unknown>]>([
    ["at once", () => Promise.resolve()],
    ["after a save", (request) => call(request, "save")],
    ["after a reload", (request) => call(request, "reload")],
    ["after a regeneration", (request) => renew(request).then(() => call(request, "save"))],
  ])("holds if the handler calls req.coatcheck.update %s", async (_, before) => {
    let refusal: unknown;
    const stored = await run(async (request, demote) => {
      await demote();
      dataOf(request).cart = "half";
      await before(request);
      const set = { user: JSON.stringify(ADMIN), admin: "yes" };
      await request.coatcheck.update({ set }).catch((error: unknown) => (refusal = error));
      dataOf(request).cart = "full";
    });

    expect(stored).toEqual({ user: GUEST, admin: undefined, cart: "full" });
    expect(refusal).toMatchObject({ status: 409, code: "conflict" });
  });

  async function warningsOf(handler: Handler) {
    const logger = { info: vi.fn(), warn: vi.fn() };
    await run(handler, { logger });
    return logger.warn.mock.calls.map((entry) => JSON.stringify(entry));
  }

  it.each(Object.entries(HANDLERS).filter(([name]) => /^writes|twice|store$/.test(name)))(
    "warns once of the dropped value if the handler %s",
    async (_, handler) => {
      expect(await warningsOf(handler)).toEqual([expect.stringContaining("reload")]);
    },
  );

  it("warns of a dropped removal", async () => {
    const warnings = await warningsOf(async (request, demote) => {
      await demote();
      Reflect.deleteProperty(request.session, "user");
    });

    expect(warnings).toEqual([expect.stringContaining("reload")]);
  });

  it("does not warn if the handler makes the same change, or changes another key", async () => {
    const warnings = await warningsOf(async (request, demote) => {
      await demote();
      Object.assign(request.session, { user: GUEST, admin: undefined, cart: "full" });
    });

    expect(warnings).toEqual([]);
  });

  it("allows a write after reload", async () => {
    const stored = await run(async (request, demote) => {
      await demote();
      visit(request);
      await call(request, "save");
      await call(request, "reload");
      visit(request);
    });

    expect(stored.user).toEqual({ role: "guest", visits: 1 });
  });

  it("passes nothing on to another user", async () => {
    const stored = await run(async (request, demote) => {
      await demote();
      visit(request);
      await call(request, "save");
      for (const id of [8, 7]) {
        await new Promise((done) => {
          request.login({ id }, done);
        });
      }
    });

    expect(stored).toEqual({ user: null, admin: undefined, cart: undefined });
  });
});

it("refuses the second step of a login whose first came before updateSubject", async () => {
  let marker = "";
  const { visitor, sessions } = await openShop(
    { guardLogin: ({ path }) => path === "/login", login: () => ({ authenticatedAtMs: 1_000 }) },
    (app) => {
      app.get(
        "/code",
        changing(async (request) => {
          request.coatcheck.continueLogin(marker);
          await call(request, "reload");
          await renew(request);
        }),
      );
    },
  );
  await visitor.logIn(7);
  marker = await sessions.beginLogin();
  await sessions.updateSubject(7, { set: { theme: "guest" } });

  expect(await visitor.read("/code")).toMatch(/^401 /);
});

it("lets the last write win if another caller has updated only that session", async () => {
  const stored = await run(async (request) => {
    await request.coatcheck.update({ set: { user: JSON.stringify(GUEST) } });
    visit(request);
  });

  expect(stored.user).toEqual({ role: "admin", visits: 1 });
});

it("saves with one call after an updateSubject that the request has seen", async () => {
  const shop = await openShop();
  await shop.visitor.logIn(7);
  await shop.sessions.updateSubject(7, { set: { theme: "light" } });
  const client = connect(shop.authority.address, shop.clock);
  const [update, get] = [vi.spyOn(client, "update"), vi.spyOn(client, "get")];
  shop.visitor.instances = [await shop.start({}, client)];

  expect((await shop.visitor.open("/set?theme=dark")).theme).toBe("dark");

  expect([update.mock.calls.length, get.mock.calls.length]).toEqual([1, 0]);
});
