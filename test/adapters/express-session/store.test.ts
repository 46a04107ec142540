import { session, SessionStore } from "@coatcheck/client/express-session";
import expressSession from "express-session";
import { expect, it, vi } from "vitest";

import { call, changing, collectWarnings, openMigration, openShop, userIdOf } from "./shop.ts";

it("ends a session by req.sessionID, from any process, and again without an error", async () => {
  const { sessions, visitor, stored } = await openShop();
  const { id } = await visitor.logIn(7);

  for (const store of [new SessionStore(sessions), new SessionStore(sessions)]) {
    await store.destroy(id);
    expect(await store.get(id)).toBeNull();
  }

  expect(await stored()).toMatchObject({ state: "revoked" });
});

it.each([{}, { tenantId: () => "acme" }])("is req.sessionStore with %o", async (options) => {
  const { visitor } = await openShop(options, (app) => {
    app.get("/end", (request, response, next) => {
      request.sessionStore.destroy(request.sessionID, (error?: Error) => {
        if (error) next(error);
        else response.end();
      });
    });
  });
  visitor.instances = visitor.instances.slice(0, 1);
  expect(await visitor.read("/end")).toBe("200 ");
  await visitor.logIn(7);

  expect(await visitor.read("/end")).toBe("200 ");

  expect((await visitor.open()).user).toBeUndefined();
});

it("reads a session without touching it, and only for its own clientId", async () => {
  const { sessions, clock, visitor, stored } = await openShop({ clientId: "shop" });
  await visitor.open("/set?cart=coat");
  const { id } = await visitor.logIn(7);
  const { lastSeenAtMs } = await stored();
  collectWarnings();
  clock.shiftMs = 3_600_000;

  expect(await new SessionStore(sessions, { clientId: "shop" }).get(id)).toMatchObject({
    cart: "coat",
    passport: { user: 7 },
  });
  expect(await new SessionStore(sessions).get(id)).toBeNull();
  await expect(new SessionStore(sessions).destroy(id)).rejects.toThrow("Cannot be sure");

  expect(await stored()).toMatchObject({ state: "active", lastSeenAtMs });
  clock.shiftMs = 86_400_001;
  expect(await new SessionStore(sessions, { clientId: "shop" }).get(id)).toBeNull();
});

it("follows the id through a login without regenerate", async () => {
  const { sessions, visitor, stored } = await openShop({ subject: userIdOf });
  const { id } = await visitor.open("/set?cart=coat");
  await visitor.open("/set?userId=ada");

  await new SessionStore(sessions).destroy(id);

  expect(await stored()).toMatchObject({ subject: "ada", state: "revoked" });
});

// keycloak-connect's admin logout reads the session, deletes its token and sets it again.
it.each([
  ["passport", "revoked", "coat"],
  ["cart", "active", undefined],
])("applies the removal of %s through get and set", async (key, expected, cart) => {
  const { sessions, visitor, stored } = await openShop();
  await visitor.open("/set?cart=coat");
  const { id } = await visitor.logIn(7);
  const store = new SessionStore(sessions);

  const values = (await store.get(id)) ?? {};
  await visitor.open("/set?theme=dark");
  Reflect.deleteProperty(values, key);
  await store.set(id, values);

  const { state, attributes } = await stored();
  expect([state, attributes.get("cart"), attributes.get("theme")]).toEqual([
    expected,
    cart,
    "dark",
  ]);
});

it("neither revives a session nor logs a user in through set", async () => {
  const { sessions, visitor } = await openShop();
  const { id } = await visitor.open("/set?cart=coat");
  const store = new SessionStore(sessions);
  const warnings = collectWarnings();

  await expect(store.set(id, { passport: { user: 7 } })).rejects.toThrow("Cannot log a user in");
  await store.destroy(id);
  await expect(store.set(id, { cart: "hat" })).rejects.toThrow("is not live");

  expect(warnings).toEqual([
    expect.stringContaining("store failed: Cannot log a user in"),
    expect.stringContaining("store failed: Cannot set a session that is not live"),
  ]);
});

it("cannot be sure of a session without an index entry, unless it has seen it", async () => {
  const { sessions, visitor, start } = await openShop();
  const attributes = { id: "from an older instance", cookie: '{"maxAge":null,"idleMs":86400000}' };
  const { token } = await sessions.create({ subject: "7", attributes });
  const store = new SessionStore(sessions);
  collectWarnings();

  await expect(store.destroy(attributes.id)).rejects.toThrow("Cannot be sure");
  await new SessionStore(sessions, { allIndexed: true }).destroy("unknown");
  visitor.instances = [await start({ store })];
  visitor.jar.setCookieSync(
    `__Host-session=${token.reveal()}; Secure; Path=/`,
    "https://shop.example",
  );
  await visitor.open();
  await store.destroy(attributes.id);

  expect(await sessions.validate(token)).toMatchObject({ outcome: "revoked" });
});

it("ends a session that another service created, whose req.sessionID is its own id", async () => {
  const { sessions } = await openShop();
  const { token, session: created } = await sessions.create({ subject: "7" });

  await new SessionStore(sessions).destroy(created.sessionId);

  expect(await sessions.validate(token)).toMatchObject({ outcome: "revoked" });
});

it("ends a session that a handler started through req.coatcheck", async () => {
  const { sessions, visitor, stored } = await openShop({}, (app) => {
    app.get(
      "/direct",
      changing((request) => request.coatcheck.login({ subject: "ada" })),
    );
  });
  await visitor.open("/set?cart=coat");
  const { id } = await visitor.open("/direct");

  await new SessionStore(sessions, { allIndexed: true }).destroy(id);

  expect(await stored()).toMatchObject({ subject: "ada", state: "revoked" });
});

it("does not return a session that was created before the subject option", async () => {
  const { sessions, visitor, start } = await openShop();
  const { id } = await visitor.open("/set?userId=ada");
  const store = new SessionStore(sessions);

  await start({ store, subject: userIdOf });

  expect(await store.get(id)).toBeNull();
});

it.each([false, true])("changes an old record, but not its user (moved: %s)", async (isMoved) => {
  const { store, visitor, old, current, at } = await openMigration();
  const { id } = await visitor.open("/set?cart=coat");
  if (isMoved) await at(current);
  const values = await store.get(id);
  collectWarnings();

  await expect(store.set(id, { ...values, passport: { user: 7 } })).rejects.toThrow("Cannot log");
  await store.set(id, { ...values, cart: "hat" });

  for (const each of [old, current])
    expect(await at(each)).toEqual({ id, cart: "hat", errors: [] });
});

it("reports an outage instead of a missing session", async () => {
  const { sessions, visitor } = await openShop();
  const { id } = await visitor.logIn(7);
  const store = new SessionStore(sessions, { allIndexed: true });
  const done = vi.fn();
  await sessions.close();

  await Promise.all([store.get(id, done), store.destroy(id, done)]);

  await vi.waitFor(() => {
    expect(done.mock.calls).toMatchObject([[{ reason: "closed" }], [{ reason: "closed" }]]);
  });
});

it.each([false, true])("reads and ends an old store's session (moved: %s)", async (isMoved) => {
  const { sessions, store, visitor, old, current, at } = await openMigration();
  const { id } = await visitor.logIn(7);
  if (isMoved) await at(current);

  expect(await store.get(id)).toMatchObject({ passport: { user: 7 } });
  expect((await sessions.list("7")).sessions).toHaveLength(Number(isMoved));
  await store.destroy(id);

  for (const instance of [current, old]) expect((await at(instance)).user).toBeUndefined();
});

it("does not return the old record of a moved session that was revoked", async () => {
  const { sessions, oldStore, visitor, current, at } = await openMigration();
  const { id } = await visitor.logIn(7);
  await at(current);

  await sessions.revokeSubject("7");

  expect(await new SessionStore(sessions, { oldStore }).get(id)).toBeNull();
});

it.each(["/logout", "/end"])(
  "does not return a moved login after %s at an old instance",
  async (path) => {
    const { sessions, oldStore, store, visitor, old, current, at } = await openMigration(
      {},
      (app) => {
        app.get(
          "/end",
          changing((request) => call(request, "destroy")),
        );
      },
    );
    const { id } = await visitor.logIn(7);
    await at(current);
    const stores = [store, new SessionStore(sessions, { oldStore })];
    for (const each of stores) expect(await each.get(id)).toMatchObject({ passport: { user: 7 } });

    await at(old, path);

    for (const each of stores) expect(await each.get(id)).toBeNull();
  },
);

it("ends a session that is set with an expired cookie", async () => {
  const { sessions, visitor, stored } = await openShop();
  const { id } = await visitor.logIn(7);
  const store = new SessionStore(sessions);

  await store.set(id, { ...(await store.get(id)), cookie: { expires: new Date(0) } });

  expect(await stored()).toMatchObject({ state: "revoked" });
});

it("keeps an old session that is set with expires: false", async () => {
  const { store, visitor, old, at } = await openMigration();
  const { id } = await visitor.logIn(7);

  await store.set(id, { ...(await store.get(id)), cookie: { expires: false }, cart: "hat" });

  expect(await at(old)).toMatchObject({ user: { id: 7 }, cart: "hat" });
});

it("finds a moved session after its old secret has been removed", async () => {
  const { sessions, store, newOptions, visitor, start, current, at } = await openMigration();
  await visitor.logIn(7);
  await at(current);

  const { id } = await at(await start({ ...newOptions, secret: "other" }, sessions));

  expect(await store.get(id)).toMatchObject({ passport: { user: 7 } });
});

it("warns at start-up about an old store that is not wrapped", async () => {
  const { sessions } = await openShop();
  const oldStore = new expressSession.MemoryStore();
  const warnings = collectWarnings();

  session(sessions, {
    subject: "passport",
    secret: "s",
    store: new SessionStore(sessions, { oldStore }),
  });
  expect(warnings).toEqual([]);
  session(sessions, { subject: "passport", secret: "s", store: oldStore });

  expect(warnings).toEqual([expect.stringContaining("new SessionStore(sessions, { oldStore })")]);
});

it("refuses a store for another clientId", async () => {
  const { sessions } = await openShop();
  const store = new SessionStore(sessions);
  session(sessions, { subject: "passport", store, clientId: "shop" });

  expect(() => session(sessions, { subject: "passport", store, clientId: "admin" })).toThrow(
    "another clientId",
  );
});
