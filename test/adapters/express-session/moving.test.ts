import type { SessionValues } from "@coatcheck/client/express-session";
import expressSession from "express-session";
import { describe, expect, it, vi } from "vitest";

import { connect } from "../web/site.ts";
import type { Routes } from "./application.ts";
import { call, changing, collectWarnings, openMigration, renew, userIdOf } from "./shop.ts";

const DAY_MS = 86_400_000;

it("moves a session with its data and id, once for concurrent requests", async () => {
  const { sessions, current, visitor, at } = await openMigration();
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
  const {
    oldStore: store,
    current,
    visitor,
    at,
    stored,
  } = await openMigration({ cookie: { maxAge: 7 * DAY_MS } });
  const { id } = await visitor.logIn(7);
  const touch = vi.spyOn(store, "touch");

  await at(current);
  await at(current);

  const { idleExpiresAtMs = 0, lastSeenAtMs } = await stored();
  expect(Math.round((idleExpiresAtMs - lastSeenAtMs) / DAY_MS)).toBe(7);
  expect(Math.round((visitor.cookie("__Host-session")?.TTL() ?? 0) / DAY_MS)).toBe(7);
  expect(touch.mock.calls.map(([touched, { cookie }]) => [touched, cookie.maxAge])).toEqual([
    [id, 7 * DAY_MS],
    [id, 7 * DAY_MS],
  ]);
});

it.each(["old", "current"] as const)(
  "keeps a user logged in at both versions until a logout at the %s one",
  async (version) => {
    const both = await openMigration();
    const { old, current, visitor, at } = both;
    await visitor.logIn(7);
    for (const instance of [current, old, current]) {
      expect(await at(instance)).toMatchObject({ user: { id: 7 } });
    }
    const thief = visitor.copy();

    await at(both[version], "/logout");

    for (const browser of [visitor, thief]) {
      for (const instance of [current, old])
        expect((await at(instance, "/", browser)).user).toBeUndefined();
    }
  },
);

it("follows a later login at an old instance", async () => {
  const { old, current, at } = await openMigration();
  await at(current, "/set?cart=coat");

  for (const id of [7, 8]) {
    await at(old, `/login?username=${id}&password=right`);
    expect(await at(current)).toMatchObject({ user: { id } });
  }
});

it("does not move a session again after its revocation", async () => {
  const { sessions, current, visitor, at } = await openMigration();
  await visitor.logIn(7);
  const thief = visitor.copy();
  await at(current);

  await sessions.revokeSubject("7");

  expect((await at(current, "/", thief)).user).toBeUndefined();
  expect((await sessions.list("7")).sessions).toEqual([]);
});

it("does not read the old store for a forged cookie", async () => {
  const { oldStore: store, current, visitor, at } = await openMigration();
  const { id } = await visitor.logIn(7);
  visitor.jar.setCookieSync(
    `connect.sid=s:${id}.${"A".repeat(43)}; Path=/`,
    "https://shop.example",
  );
  const get = vi.spyOn(store, "get");

  expect([(await at(current)).user, get.mock.calls]).toEqual([undefined, []]);
});

it("reports a failure of the old store, and loses nothing", async () => {
  const { oldStore: store, current, visitor, at } = await openMigration();
  await visitor.logIn(7);
  vi.spyOn(store, "get").mockImplementationOnce((_id, done) => {
    done(new Error("store is down"));
  });

  await expect(at(current)).rejects.toThrow("500 error: store is down");

  expect(await at(current)).toMatchObject({ user: { id: 7 } });
});

it("warns about a session that is too large to move, and lets its user log in again", async () => {
  const { current, visitor, at } = await openMigration({}, (app) => {
    app.get("/fill", (request, response) => {
      request.session.cart = "x".repeat(70_000);
      response.json({});
    });
  });
  await visitor.open("/fill");
  await visitor.logIn(7);
  const warnings = collectWarnings();

  expect((await at(current, "/", visitor)).user).toBeUndefined();

  expect(await visitor.logIn(7)).toMatchObject({ user: { id: 7 } });
  expect(warnings[0]).toMatch(/could not move a session.*max_attribute_bytes/);
});

describe("a late request with only the old cookie", () => {
  async function openLate() {
    const both = await openMigration({ saveUninitialized: true }, (app) => {
      app.get("/renew", changing(renew));
    });
    await both.visitor.logIn(7);
    const late = both.visitor.copy();
    await both.at(both.current);
    late.instances = [both.current];
    both.clock.shiftMs = 61_000;
    return { ...both, late };
  }

  it.each([
    ["over plain HTTP", { "x-forwarded-proto": "http" }],
    ["without a sign of HTTPS", { "x-forwarded-proto": "" }],
    ["from another site's form", { "sec-fetch-site": "cross-site" }],
    ["from another site's frame", { "sec-fetch-site": "cross-site", "sec-fetch-dest": "iframe" }],
    ["with a foreign Origin", { origin: "https://id.example" }],
  ])("%s has no session, sets no cookie and ends nothing", async (_name, headers) => {
    const { sessions, visitor, late } = await openLate();

    const read = await late.send("/", { headers });
    const written = await late.send("/set?cart=hat", { headers });

    expect(await read.json()).not.toHaveProperty("user");
    expect([written.status, read.headers.getSetCookie(), written.headers.getSetCookie()]).toEqual([
      302,
      [],
      [],
    ]);
    expect(await visitor.open()).toMatchObject({ user: { id: 7 } });
    expect(sessions.status().counters.withheldCookies).toBe(2);
  });

  it.each([[{}], [{ "sec-fetch-site": "cross-site", "sec-fetch-dest": "document" }]])(
    "that would have had the new one (%j) revokes the session as stolen",
    async (headers) => {
      const { late, stored } = await openLate();

      await late.send("/", { headers });

      expect(await stored()).toMatchObject({ ended: { reason: "token-reuse" } });
    },
  );

  it("ends nothing through a regenerate without a login", async () => {
    const { visitor, late } = await openLate();

    const response = await late.send("/renew", { headers: { "sec-fetch-site": "cross-site" } });

    expect(response.headers.getSetCookie()).toEqual([]);
    expect(await visitor.open()).toMatchObject({ user: { id: 7 } });
  });

  it("can log in, which ends the earlier session", async () => {
    const { late, stored } = await openLate();

    const headers = { "sec-fetch-site": "cross-site" };
    await late.send("/login?username=8&password=right", { headers });

    expect(await late.open()).toMatchObject({ user: { id: 8 } });
    expect(await stored()).toMatchObject({ ended: { reason: "user-logout" } });
  });
});

it("does not move a session in a request whose response cannot set the cookie", async () => {
  const { clock, current, visitor } = await openMigration();
  await visitor.logIn(7);
  visitor.instances = [current];

  const plain = await visitor.copy().send("/", { headers: { "x-forwarded-proto": "http" } });
  clock.shiftMs = 61_000;

  expect(plain.headers.getSetCookie()).toEqual([]);
  expect(await visitor.open()).toMatchObject({ user: { id: 7 } });
});

it('keeps a moved session if secure: "auto" gives each protocol its own cookie', async () => {
  const both = await openMigration();
  await both.visitor.logIn(7);
  const plain = both.visitor.copy();
  const auto = await both.start({ ...both.newOptions, proxy: true, cookie: { secure: "auto" } });
  await both.at(auto);
  both.clock.shiftMs = 61_000;

  plain.instances = [auto];
  await plain.send("/", { headers: { "x-forwarded-proto": "http" } });

  expect(await both.at(auto)).toMatchObject({ user: { id: 7 } });
});

describe.each([{ touch: undefined }, { disableTouch: true }])("an old store with %o", (flaw) => {
  async function openMoved() {
    const oldStore = Object.assign(new expressSession.MemoryStore(), flaw);
    const options = { cookie: { maxAge: 600_000 }, acknowledgeDropped: ["disableTouch" as const] };
    const both = await openMigration(options, undefined, oldStore);
    const { id } = await both.visitor.logIn(7);
    await both.at(both.current);
    both.clock.shiftMs = 400_000;
    // The adapter reports activity in the background, which a jump of the clock would overtake.
    await connect(both.authority.address).validate(both.visitor.token);
    expect(await both.at(both.current, "/set?cart=hat")).toMatchObject({ id, user: { id: 7 } });
    return { ...both, id };
  }

  it("keeps the user logged in after the old record expires, and does not recreate it", async () => {
    const { oldStore, id, clock, at, current } = await openMoved();
    const set = vi.spyOn(oldStore, "set");

    clock.shiftMs = 601_000;
    oldStore.destroy(id);

    expect(await at(current, "/set?cart=coat")).toMatchObject({ user: { id: 7 } });
    expect(set).not.toHaveBeenCalled();
  });

  it("logs the user out if the record disappears earlier", async () => {
    const { old, at, current } = await openMoved();

    await at(old, "/logout");

    expect((await at(current)).user).toBeUndefined();
  });

  it("learns a later expiry that an old instance has written", async () => {
    const { oldStore, id, clock, at, current } = await openMoved();
    const cookie = { originalMaxAge: 600_000, expires: new Date(Date.now() + 1_000_000) };
    oldStore.set(id, { passport: { user: 7 }, cookie } as never);
    await at(current);

    clock.shiftMs = 700_000;
    oldStore.destroy(id);

    expect((await at(current)).user).toBeUndefined();
  });
});

it("extends the old record at once when maxAge grows", async () => {
  const { oldStore, visitor, at, current } = await openMigration(
    { cookie: { maxAge: 60_000 } },
    (app) => {
      app.get(
        "/remember",
        changing((request) => (request.session.cookie.maxAge = DAY_MS)),
      );
    },
  );
  await visitor.logIn(7);
  await at(current);
  const touch = vi.spyOn(oldStore, "touch");

  await visitor.send("/remember");

  expect(touch.mock.lastCall?.[1].cookie.maxAge).toBe(DAY_MS);
});

it("serves a moved user if the old store cannot be touched, and warns", async () => {
  const { oldStore, visitor, at, current } = await openMigration();
  await visitor.logIn(7);
  await at(current);
  vi.spyOn(oldStore, "touch").mockImplementation((_id, _record, done) => {
    (done as (error: Error) => void)(new RangeError("hunter2"));
  });
  const warnings = collectWarnings();

  expect(await at(current)).toMatchObject({ user: { id: 7 } });

  expect(warnings).toEqual([expect.stringMatching(/could not touch .*: RangeError$/)]);
});

describe("a Passport user without an id", () => {
  const passport = { user: { name: "ada" } };
  const routes: Routes = (app) => {
    app.get(
      "/old",
      changing((request) => Reflect.set(request.session, "passport", passport)),
    );
  };

  it("does not move until `subject` names that user", async () => {
    const { sessions, visitor, at, current, start, newOptions } = await openMigration({}, routes);
    await visitor.open("/old");
    const warnings = collectWarnings();

    expect((await at(current)).user).toBeUndefined();

    expect(warnings).toEqual([expect.stringContaining("pass a `subject` function")]);
    expect(await visitor.copy().read("/old")).toMatch(/^500 .*Pass a `subject` function/);
    function subject(values: SessionValues): string | undefined {
      return (values["passport"] as typeof passport | undefined)?.user.name;
    }
    const fixed = await start({ ...newOptions, subject }, sessions);
    expect((await at(fixed)).user).toEqual({ id: passport.user });
    expect((await sessions.list("ada")).sessions).toHaveLength(1);
  });

  it("can sign out of the anonymous session that 0.5.0 has made of it", async () => {
    const { sessions, visitor, at, current } = await openMigration({}, routes);
    const attributes = { passport: JSON.stringify(passport) };
    const { token } = await sessions.create({ anonymous: true, attributes });
    visitor.jar.setCookieSync(
      `__Host-session=${token.reveal()}; Secure; Path=/`,
      "https://shop.example",
    );
    const thief = visitor.copy();

    expect(await at(current, "/set?cart=hat")).toMatchObject({ user: { id: passport.user } });
    expect((await at(current, "/logout")).user).toBeUndefined();

    expect((await at(current, "/", thief)).user).toBeUndefined();
  });
});

it.each([
  ["of 80 characters", { name: "n".repeat(80) }, `__Host-coatcheck-${"n".repeat(80)}`],
  ["with punctuation", { name: "app+sid" }, "__Host-coatcheck-app+sid"],
  ["that must stay", { name: "__session", exactName: true }, "__session"],
])("moves a session whose cookie has a name %s", async (_name, options, name) => {
  const { visitor, at, current } = await openMigration(options, (app) => {
    app.get(
      "/end",
      changing((request) => call(request, "destroy")),
    );
  });
  await visitor.logIn(7);
  await at(current);
  const only = visitor.copy();
  only.jar.removeAllCookiesSync();
  only.jar.setCookieSync(String(visitor.cookie(name)), "https://shop.example");

  expect(await only.open()).toMatchObject({ user: { id: 7 } });
  await only.open("/end");

  expect([only.cookie(name), (await visitor.open()).user]).toEqual([undefined, undefined]);
});

it("does not move a session again under a subject that was added later", async () => {
  const both = await openMigration();
  await both.visitor.open("/set?userId=ada&cart=coat");
  await both.at(both.current);
  const later = await both.start({ ...both.newOptions, subject: userIdOf });
  await both.sessions.revokeSubject("ada");

  for (const instance of [later, later, both.old]) {
    expect((await both.at(instance)).cart).toBeUndefined();
  }
});
