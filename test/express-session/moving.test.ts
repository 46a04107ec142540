import { session } from "@coatcheck/client/express-session";
import expressSession from "express-session";
import { expect, it, onTestFinished, vi } from "vitest";

import { connect } from "../web/site.js";
import { startApplication } from "./application.js";
import { openShop } from "./shop.js";
import { Visitor } from "./visitor.js";

const DAY_MS = 86_400_000;

/** Starts the application with express-session and with its replacement, on one store. */
async function openBoth(cookie = {}) {
  const { authority, sessions, stored } = await openShop();
  const store = new expressSession.MemoryStore();
  const options = {
    secret: ["new", "old"],
    store,
    cookie,
    resave: false,
    saveUninitialized: false,
  };
  const old = await startApplication(expressSession({ ...options, secret: "old" }));
  const current = await startApplication(session(connect(authority.address), options));
  const visitor = new Visitor([old]);
  async function at(instance: typeof old, path = "/", who = visitor) {
    who.instances = [instance];
    return await who.open(path);
  }
  return { sessions, store, old, current, visitor, at, stored: () => stored(visitor) };
}

it("moves a session with its data and id, once for concurrent requests", async () => {
  const { sessions, current, visitor, at } = await openBoth();
  await visitor.open("/set?cart=coat");
  const before = await visitor.logIn(7);

  const tabs = [visitor, visitor.copy(), visitor.copy()];
  expect(await Promise.all(tabs.map((tab) => at(current, "/", tab)))).toEqual([
    before,
    before,
    before,
  ]);

  const { sessions: moved } = await sessions.list("7");
  expect(moved).toHaveLength(1);
  expect([...(moved[0]?.attributes.values() ?? [])].join()).not.toContain(before.id);
  expect(visitor.cookie("__Host-session")?.isPersistent()).toBe(false);
});

it("keeps the lifetime, and the old record alive", async () => {
  const { store, current, visitor, at, stored } = await openBoth({ maxAge: 7 * DAY_MS });
  const { id } = await visitor.logIn(7);
  await at(current);
  const touch = vi.spyOn(store, "touch");

  await at(current);

  const { idleExpiresAtMs = 0, lastSeenAtMs } = await stored();
  expect(Math.round((idleExpiresAtMs - lastSeenAtMs) / DAY_MS)).toBe(7);
  expect(Math.round((visitor.cookie("__Host-session")?.TTL() ?? 0) / DAY_MS)).toBe(7);
  expect(touch.mock.calls.map(([touched, { cookie }]) => [touched, cookie.maxAge])).toEqual([
    [id, 7 * DAY_MS],
  ]);
});

it.each(["old", "current"] as const)(
  "keeps a user logged in at both versions until a logout at the %s one",
  async (version) => {
    const both = await openBoth();
    const { old, current, visitor, at } = both;
    await visitor.logIn(7);
    for (const instance of [current, old, current]) {
      expect(await at(instance)).toMatchObject({ user: { id: 7 } });
    }
    const thief = visitor.copy();

    await at(both[version], "/logout");

    for (const who of [visitor, thief]) {
      for (const instance of [current, old])
        expect((await at(instance, "/", who)).user).toBeUndefined();
    }
  },
);

it("follows a later login at an old instance", async () => {
  const { old, current, at } = await openBoth();
  await at(current, "/set?cart=coat");

  for (const id of [7, 8]) {
    await at(old, `/login?username=${id}&password=right`);
    expect(await at(current)).toMatchObject({ user: { id } });
  }
});

it("does not move a session again after its revocation", async () => {
  const { sessions, current, visitor, at } = await openBoth();
  await visitor.logIn(7);
  const thief = visitor.copy();
  await at(current);

  await sessions.revokeSubject("7");

  expect((await at(current, "/", thief)).user).toBeUndefined();
  expect((await sessions.list("7")).sessions).toEqual([]);
});

it("does not read the old store for a forged cookie", async () => {
  const { store, current, visitor, at } = await openBoth();
  const { id } = await visitor.logIn(7);
  visitor.jar.setCookieSync(
    `connect.sid=s:${id}.${"A".repeat(43)}; Path=/`,
    "https://shop.example",
  );
  const get = vi.spyOn(store, "get");

  expect([(await at(current)).user, get.mock.calls]).toEqual([undefined, []]);
});

it("reports a failure of the old store, and loses nothing", async () => {
  const { store, current, visitor, at } = await openBoth();
  await visitor.logIn(7);
  vi.spyOn(store, "get").mockImplementationOnce((_id, done) => {
    done(new Error("store is down"));
  });

  await expect(at(current)).rejects.toThrow("500 error: store is down");

  expect(await at(current)).toMatchObject({ user: { id: 7 } });
});

it("warns about a session that is too large to move, and lets its user log in again", async () => {
  const { current, visitor, at } = await openBoth();
  await visitor.open(`/set?cart=${"x".repeat(9_000)}`);
  await visitor.logIn(7);
  const warn = vi.spyOn(process, "emitWarning").mockImplementation(() => undefined);
  onTestFinished(() => {
    warn.mockRestore();
  });

  expect((await at(current, "/", visitor)).user).toBeUndefined();

  expect(await visitor.logIn(7)).toMatchObject({ user: { id: 7 } });
  expect(String(warn.mock.calls[0]?.[0])).toMatch(/could not move a session.*max_attribute_bytes/);
});
