// Revocations and subject updates reach the sessions that are still in the old store (P-172).

import { randomUUID } from "node:crypto";
import { promisify } from "node:util";

import type { SessionClient } from "@coatcheck/client";
import { session, SessionStore } from "@coatcheck/client/express-session";
import { EraseSubjectRequest, RevocationReason, RevokeAllSessionsRequest } from "@coatcheck/proto";
import expressSession from "express-session";
import { describe, expect, it } from "vitest";

import { importOne } from "../../kit/clients/migration.ts";
import { invoke, type SessionApi } from "../../kit/clients/session-api.ts";
import { callersSection, keyedCaller } from "../../kit/deployment/callers.ts";
import { deployment } from "../../kit/deployment/vitest.ts";
import { type Intercept, wrappedStore } from "../../kit/store/wrapped-store.ts";
import { eventually } from "../../kit/time/eventually.ts";
import { connect } from "../web/site.ts";
import { type Routes, startApplication } from "./application.ts";
import { call, changing, collectWarnings, openMigration, userIdOf } from "./shop.ts";
import { Visitor } from "./visitor.ts";

/** Waits until the authority marks a tenant's revocations. */
async function registered(api: SessionApi, tenantId = "acme"): Promise<void> {
  await eventually(async () => {
    await api.revokeSubject({ tenantId, subject: "probe" });
    const item = { session: { subject: "probe" }, move: {} };
    const { refusal } = await importOne(api, { tenantId, foreignId: randomUUID() }, item);
    return refusal !== undefined;
  });
}

async function open(...args: Parameters<typeof openMigration>) {
  const migration = await openMigration(...args);
  const { authority, old } = migration;
  await registered(authority.api);
  /** Returns another browser that has logged in at the old instance. */
  async function device(id: number): Promise<Visitor> {
    const browser = new Visitor([old]);
    await browser.logIn(id);
    return browser;
  }
  async function userAt(browser: Visitor, instance = migration.current) {
    return (await migration.at(instance, "/", browser)).user?.id;
  }
  return { ...migration, device, userAt };
}

type Ban = (sessions: SessionClient, api: SessionApi) => Promise<unknown>;

const BANS: Readonly<Record<string, Ban>> = {
  subject: (sessions) => sessions.revokeSubject("7"),
  erasure: (_sessions, { admin }) =>
    invoke(
      admin.eraseSubject.bind(admin),
      EraseSubjectRequest.create({ tenantId: "acme", subject: "7" }),
    ),
  tenant: (sessions) => sessions.revokeTenant(),
  client: (sessions) => sessions.revokeTenant({ clientId: "shop" }),
  "creation time": (sessions) => sessions.revokeTenant({ createdBeforeMs: Date.now() }),
  deployment: (_sessions, { admin }) =>
    invoke(
      admin.revokeAllSessions.bind(admin),
      RevokeAllSessionsRequest.create({
        confirm: "revoke all sessions",
        reason: RevocationReason.SECURITY_POLICY,
      }),
    ),
};

it.each(Object.entries(BANS))("a revocation by %s ends every old session", async (_name, ban) => {
  const { sessions, authority, old, device, userAt } = await open({ clientId: "shop" });
  const browsers = [await device(7), await device(7)];

  await ban(sessions, authority.api);

  for (const browser of browsers) {
    const thief = browser.copy();
    expect(await userAt(browser)).toBeUndefined();
    expect(await userAt(thief.copy())).toBeUndefined();
    expect(await userAt(thief, old)).toBeUndefined();
  }
  expect((await sessions.list("7")).sessions).toEqual([]);
});

it("moves other users' sessions, and lets the user log in again", async () => {
  const { sessions, device, userAt } = await open({ clientId: "shop" });
  const [banned, stolen, other] = [await device(7), await device(7), await device(8)];
  await sessions.revokeSubject("7");
  await sessions.revokeTenant({ clientId: "admin" });
  await userAt(banned);

  await banned.logIn(7);

  expect([await userAt(banned), await userAt(stolen), await userAt(other)]).toEqual([
    7,
    undefined,
    8,
  ]);
});

it("ends the other devices, and keeps the session that a revocation exempts", async () => {
  const { sessions, stored, device, userAt } = await open();
  const [kept, other] = [await device(7), await device(7)];
  await userAt(kept);

  await sessions.revokeSubject("7", { exceptSessionId: (await stored(kept)).sessionId });

  expect([await userAt(kept), await userAt(other)]).toEqual([7, undefined]);
});

it("hides a revoked old session from the store's get, also in another process", async () => {
  const { sessions, store, oldStore, device } = await open();
  const [banned, other] = [await (await device(7)).open(), await (await device(8)).open()];

  await sessions.revokeSubject("7");

  for (const each of [store, new SessionStore(sessions, { oldStore })]) {
    expect(await each.get(banned.id)).toBeNull();
    expect(await each.get(other.id)).toMatchObject({ passport: { user: 8 } });
  }
  expect((await sessions.list("8")).sessions).toEqual([]);
});

it("checks an old session that cannot move in the store's get, and needs `subject` for that", async () => {
  const { sessions, oldStore } = await open();
  const records = {
    short: { userId: 7 },
    [randomUUID()]: { userId: 7, cart: "x".repeat(300_000) },
  };
  for (const [id, record] of Object.entries(records)) oldStore.set(id, record as never);
  const store = new SessionStore(sessions, { oldStore, subject: userIdOf });
  async function users(): Promise<unknown[]> {
    return await Promise.all(
      Object.keys(records).map(async (id) => userIdOf((await store.get(id)) ?? {})),
    );
  }
  expect(await users()).toEqual([7, 7]);

  await sessions.revokeSubject("7");

  expect(await users()).toEqual([undefined, undefined]);
  collectWarnings();
  await expect(new SessionStore(sessions, { oldStore }).get("short")).rejects.toThrow(
    "subject option",
  );
});

it.each([
  [{ set: { theme: "light" } }, undefined],
  [{ remove: ["theme"] }, undefined],
  [{ set: { cart: "coat" } }, undefined],
  [{ set: { theme: "dark" }, remove: ["cart"] }, 7],
  [{ set: { passport: JSON.stringify({ user: 7 }) } }, 7],
])("after updateSubject with %j, the old session has the user %s", async (change, user) => {
  const { sessions, device, userAt } = await open();
  const browser = await device(7);
  await browser.open("/set?theme=dark");

  await sessions.updateSubject("7", change);

  expect(await userAt(browser)).toBe(user);
});

describe("a login at an old instance after a refused move", () => {
  it("moves, until the next revocation", async () => {
    const { sessions, old, at, device, userAt } = await open({ cookie: { maxAge: 3_600_000 } });
    const browser = await device(7);
    await sessions.revokeSubject("7");
    expect(await userAt(browser)).toBeUndefined();
    await at(old, "/login?username=7&password=right", browser);
    const second = browser.copy();
    expect(await userAt(browser)).toBe(7);

    await at(old, "/login?username=7&password=right", second);
    await sessions.revokeSubject("7");

    expect(await userAt(second)).toBeUndefined();
  });

  it("moves if it does not regenerate the session, but not for the thief of the first", async () => {
    const routes: Routes = (app) => {
      app.get(
        "/enter",
        changing(({ session }) => (session.userId = 7)),
      );
      app.get("/me", ({ session }, response) => response.json(session.userId ?? null));
    };
    const { sessions, old, current, at, visitor } = await open({ subject: userIdOf }, routes);
    await at(old, "/enter");
    const thief = visitor.copy();
    await sessions.revokeSubject("7");
    await at(current);
    await at(old, "/set?cart=coat");
    await at(current);

    await at(old, "/enter");

    visitor.instances = thief.instances = [current];
    expect([await visitor.read("/me"), await thief.read("/me")]).toEqual(["200 7", "200 null"]);
  });

  it("moves by the second attempt after a visitor's move was refused", async () => {
    const { sessions, old, current, at } = await open();
    await sessions.revokeTenant();
    await at(old, "/set?cart=coat");
    expect((await at(current)).cart).toBeUndefined();

    await at(old, "/login?username=7&password=right");
    await at(current);
    await at(old, "/login?username=7&password=right");

    expect((await at(current)).user).toEqual({ id: 7 });
  });

  /** Puts another browser's old cookie beside the cookies of a refusal. */
  function withOldCookie(refused: Visitor, other: Visitor): Visitor {
    const mixed = refused.copy();
    mixed.jar.setCookieSync(String(other.cookie("connect.sid")), "https://shop.example");
    return mixed;
  }

  it.each(["/", "/logout", "/destroy", "/clear", "/login?username=8&password=right"])(
    "is not faked with a second old session after a visit to %s",
    async (path) => {
      const { sessions, current, at, device, userAt } = await open({}, (app) => {
        app.get(
          "/destroy",
          changing((request) => call(request, "destroy")),
        );
        app.get(
          "/clear",
          changing(({ res }) => res?.clearCookie("connect.sid")),
        );
      });
      const [first, second] = [await device(7), await device(7)];
      await sessions.revokeSubject("7");
      await userAt(first);
      const mixed = withOldCookie(first, second);

      await at(current, path, first);

      expect(await userAt(mixed)).toBeUndefined();
    },
  );

  it("is not faked through the store, or if `subject` throws for an empty session", async () => {
    const { sessions, store, old, current, at, device, userAt } = await open(
      { subject: (values) => (values["passport"] as { user: number }).user },
      (app) =>
        app.get("/destroy", (request, response) => request.session.destroy(() => response.end())),
    );
    const [first, second] = [await device(7), await device(7)];
    await sessions.revokeSubject("7");
    await userAt(first);
    const mixed = withOldCookie(first, second);

    await store.destroy((await at(old, "/", first)).id);
    first.instances = [current];
    await first.send("/destroy");

    expect(await userAt(mixed)).toBeUndefined();
  });

  it.each([
    ["ten minutes", {}, {}, 600_000],
    ["the cookie's lifetime", { cookie: { maxAge: 60_000 } }, {}, 60_000],
    ["the store's ttl", {}, { ttl: 60 }, 60_000],
    [
      "any ttl function",
      { acknowledgeDropped: ["ttlFunction" as const] },
      { ttl: () => 60 },
      1_000,
    ],
  ])("is not faked by the empty session's expiry after %s", async (...row) => {
    const [, options, settings, waitMs] = row;
    collectWarnings();
    const oldStore = Object.assign(new expressSession.MemoryStore(), settings);
    const { sessions, clock, old, at, device, userAt } = await open(options, undefined, oldStore);
    const [first, second] = [await device(7), await device(7)];
    await sessions.revokeSubject("7");
    await userAt(first);

    await promisify(oldStore.destroy.bind(oldStore))((await at(old, "/", first)).id);
    clock.shiftMs = waitMs;

    expect(await userAt(withOldCookie(first, second))).toBeUndefined();
  });
});

describe("the registration", () => {
  const options = { secret: "old", subject: "passport", saveUninitialized: false } as const;

  function replace(sessions: SessionClient, oldStore = new expressSession.MemoryStore()) {
    return session(sessions, { ...options, store: new SessionStore(sessions, { oldStore }) });
  }

  it("covers all of a client's tenants before their first request", async () => {
    const { address, api } = await deployment.startAuthority();
    const client = deployment.sdk(address, { tenantId: undefined, tenantIds: "*" } as object);
    const store = new SessionStore(client, { oldStore: new expressSession.MemoryStore() });

    session(client, { ...options, store, tenantId: () => "globex" });

    await expect(registered(api, "globex")).resolves.toBeUndefined();
  });

  it("is repeated until the authority's store accepts it", async () => {
    let failures = 0;
    const intercept: Intercept = {
      before: (method) => {
        if (method === "registerMigration" && (failures += 1) <= 32) throw new Error("broken");
      },
    };
    collectWarnings();
    const { address, api } = await deployment.startAuthority({
      createStore: wrappedStore(intercept),
    });

    replace(connect(address));

    await registered(api);
    expect(failures).toBeGreaterThan(32);
  });

  it("warns if the authority refuses it, and still serves requests", async () => {
    const warnings = collectWarnings();
    const caller = keyedCaller("shop", ["validator"], "*");
    const { address } = await deployment.startAuthority({
      configuration: callersSection([caller]),
    });

    const app = await startApplication(replace(connect(address, undefined, caller.key)));

    await eventually(() => warnings.some((text) => /could not register.*issuer/.test(text)));
    expect((await new Visitor([app]).open()).user).toBeUndefined();
  });
});
