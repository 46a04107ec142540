import { session, type SessionOptions, SessionStore } from "@coatcheck/client/express-session";
import { describe, expect, it, vi } from "vitest";

import { connect } from "../web/site.ts";
import type { Routes } from "./application.ts";
import {
  call,
  changing,
  collectWarnings,
  openMigration,
  openShop,
  renew,
  userIdOf,
} from "./shop.ts";

const LOGIN = "/set?userId=ada&email=ada@shop.example&cart=coat";
const KEEP = { keepStoredSubject: true };
const WARNING: unknown = expect.stringMatching(/counts as ended.*set keepStoredSubject: true$/);

function emailOf(values: Record<string, unknown>) {
  return values["email"];
}

const routes: Routes = (app) => {
  app.get("/renew", changing(renew));
  app.get(
    "/reload-and-renew",
    changing(async (request) => {
      await call(request, "reload");
      await renew(request);
      await call(request, "save");
      await renew(request);
    }),
  );
  app.get(
    "/switch",
    changing(async (request) => {
      await call(request, "regenerate");
      Object.assign(request.session, request.query);
    }),
  );
  app.get(
    "/forget",
    changing((request) => Reflect.deleteProperty(request.session, "email")),
  );
  app.get(
    "/through-store",
    changing(async (request) => {
      const store = request.sessionStore as unknown as SessionStore;
      const values = await store.get(request.sessionID);
      await store.set(request.sessionID, { ...values, theme: "dark" });
    }),
  );
};

/** Logs a user in under her id, and sends her on to an application that goes by her address. */
async function openSecond(options: Partial<SessionOptions> = {}) {
  const shop = await openShop({ subject: userIdOf }, routes);
  const first = shop.visitor.instances;
  const { id } = await shop.visitor.open(LOGIN);
  shop.visitor.instances = [await shop.start({ subject: emailOf, ...options })];
  return { ...shop, id, first, warnings: collectWarnings() };
}

/** Gives a visitor a session from a login service, whose subjects have a prefix. */
async function openFromService(options: Partial<SessionOptions> = {}) {
  const shop = await openShop({ subject: userIdOf, ...options }, routes);
  const provider = {
    issuer: "https://id.example",
    clientId: "shop",
    subject: "42",
    issuedAtMs: shop.clock.wallMs(),
  };
  const { token, session: created } = await shop.sessions.create({
    subject: "idp|42",
    attributes: { userId: "42", cart: "coat" },
    provider,
  });
  shop.visitor.jar.setCookieSync(
    `__Host-session=${token.reveal()}; Path=/; Secure`,
    "https://shop.example",
  );
  return { ...shop, created, provider, warnings: collectWarnings() };
}

describe("by default", () => {
  it("revokes another application's sessions, and warns once without their data", async () => {
    const logger = { info: vi.fn(), warn: vi.fn() };
    const { visitor, first, stored, warnings } = await openSecond({ logger });
    const other = visitor.copy();
    other.jar.removeAllCookiesSync();
    other.instances = first;
    await other.open(LOGIN);
    other.instances = visitor.instances;

    for (const browser of [visitor, other]) {
      expect((await browser.copy().open()).cart).toBeUndefined();
      expect(await stored(browser)).toMatchObject({ ended: { reason: "security-policy" } });
    }

    expect(warnings).toEqual([WARNING]);
    expect(logger.warn).toHaveBeenCalledOnce();
    expect(JSON.stringify([warnings, logger.warn.mock.calls])).not.toMatch(/ada|cc1_/);
  });

  it("revokes a login service's session, and warns without a logger", async () => {
    const { visitor, stored, warnings } = await openFromService();

    await visitor.copy().open();

    expect([(await stored()).state, warnings]).toEqual(["revoked", [WARNING]]);
  });
});

describe("with keepStoredSubject", () => {
  it.each(["/set?theme=dark", "/through-store"])("keeps the session at %s", async (path) => {
    const { visitor, first, stored, warnings } = await openSecond(KEEP);
    const { token } = visitor;

    await visitor.open(path);

    const { subject, state, attributes } = await stored();
    expect([subject, state, attributes.get("theme")]).toEqual(["ada", "active", "dark"]);
    visitor.instances = first;
    expect(await visitor.open()).toMatchObject({ cart: "coat" });
    expect([visitor.token, warnings]).toEqual([token, []]);
  });

  it.each(["/renew", "/reload-and-renew", "/switch?email=ada@shop.example&cart=coat"])(
    "keeps the subject at %s, so that revokeSubject still ends the login",
    async (path) => {
      const { sessions, visitor, stored } = await openSecond(KEEP);
      const { token } = visitor;

      expect(await visitor.open(path)).toMatchObject({ cart: "coat" });

      expect(visitor.token).not.toBe(token);
      expect(await stored()).toMatchObject({ subject: "ada", state: "active" });
      await sessions.revokeSubject("ada");
      expect((await visitor.open()).cart).toBeUndefined();
    },
  );

  it("continues a login service's session at a guarded regenerate", async () => {
    const options = { ...KEEP, guardLogin: () => false };
    const { visitor, stored, created, provider, warnings } = await openFromService(options);

    expect(await visitor.open("/renew")).toMatchObject({ cart: "coat" });

    const renewed = await stored();
    expect(renewed).toMatchObject({ subject: "idp|42", state: "active", provider });
    expect(renewed.sessionId).not.toBe(created.sessionId);
    expect(warnings).toEqual([]);
  });

  it.each([
    ["/set?email=bob@shop.example", "bob@shop.example"],
    ["/switch?email=bob@shop.example", "bob@shop.example"],
    ["/switch?theme=dark", ""],
    ["/forget", ""],
  ])("ends the login at %s, and continues with the subject %j", async (path, subject) => {
    const { sessions, visitor, stored } = await openSecond(KEEP);

    await visitor.open(path);
    await visitor.open("/set?cart=hat");

    expect(await stored()).toMatchObject({ subject, state: "active" });
    expect((await sessions.list("ada")).sessions).toEqual([]);
  });

  it("still ends an anonymous session whose data names a user", async () => {
    const { visitor, stored, start } = await openShop();
    await visitor.open(LOGIN);
    visitor.instances = [await start({ subject: userIdOf, ...KEEP })];
    const warnings = collectWarnings();

    expect((await visitor.copy().open()).cart).toBeUndefined();

    expect(await stored()).toMatchObject({ subject: "", ended: { reason: "security-policy" } });
    expect(warnings).toEqual([expect.stringContaining("an anonymous session whose data names")]);
  });
});

describe("a session that another application has moved", () => {
  async function openMoved(options: Partial<SessionOptions>, login = LOGIN) {
    const both = await openMigration({ subject: userIdOf }, routes);
    await both.visitor.open(login);
    await both.at(both.current);
    const store = new SessionStore(both.sessions, { oldStore: both.oldStore });
    const second = await both.start({ ...both.newOptions, store, subject: emailOf, ...options });
    return { ...both, second, warnings: collectWarnings() };
  }

  it.each([LOGIN, "/set?userId=ada&cart=coat"])("is kept after %s", async (login) => {
    const { at, second, stored, warnings } = await openMoved(KEEP, login);

    expect(await at(second)).toMatchObject({ cart: "coat" });

    expect(await stored()).toMatchObject({ subject: "ada", state: "active" });
    expect(warnings).toEqual([]);
  });

  it("ends with a warning by default, even if its data names no user here", async () => {
    const { at, second, visitor, stored, warnings } = await openMoved({}, "/set?userId=ada");

    await at(second, "/", visitor.copy());

    expect([(await stored()).state, warnings]).toEqual(["revoked", [WARNING]]);
  });

  it.each(["/forget", "/set?email=bob@shop.example"])(
    "ends after %s at an old instance",
    async (path) => {
      const { at, old, second, visitor, stored, warnings } = await openMoved(KEEP);
      await at(old, path);

      await at(second, "/", visitor.copy());

      expect(await stored()).toMatchObject({ ended: { reason: "user-logout" } });
      expect(warnings).toEqual([]);
    },
  );
});

it("lets a store without a middleware read such a session only with the option", async () => {
  const { sessions } = await openShop();
  const attributes = { passport: '{"user":42}' };
  const { sessionId } = (await sessions.create({ subject: "idp|42", attributes })).session;
  const warnings = collectWarnings();

  expect(await new SessionStore(sessions).get(sessionId)).toBeNull();
  expect(await new SessionStore(sessions, KEEP).get(sessionId)).toMatchObject({
    passport: { user: 42 },
  });

  expect(warnings.filter((text) => text.includes("counts as ended"))).toEqual([WARNING]);
});

it("refuses a value that is not a boolean", () => {
  const [sessions, options] = [connect("127.0.0.1:1"), { keepStoredSubject: "false" as never }];

  expect(() => session(sessions, { subject: "passport", ...options })).toThrow(
    /Invalid keepStoredSubject.*true or false/,
  );
  expect(() => new SessionStore(sessions, options)).toThrow("Invalid keepStoredSubject");
});
