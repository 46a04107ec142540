import type { SessionOptions } from "@coatcheck/client/express-session";
import type { Request } from "express";
import { describe, expect, it } from "vitest";

import { call, changing, openShop, renew, userIdOf } from "./shop.ts";

const HOUR_MS = 3_600_000;

async function openWith(options: Partial<SessionOptions>) {
  const shop = await openShop({ cookie: { maxAge: HOUR_MS }, ...options }, (app) => {
    app.get(
      "/for/:hours",
      changing(
        (request) => (request.session.cookie.maxAge = Number(request.params["hours"]) * HOUR_MS),
      ),
    );
    app.get("/renew", changing(renew));
    app.get(
      "/confirm",
      changing((request) => request.coatcheck.beginLogin().then(() => renew(request))),
    );
    app.get(
      "/unset",
      changing((request) => Reflect.set(request, "session", null)),
    );
    app.get(
      "/end",
      changing((request) => call(request, "destroy")),
    );
  });
  async function idleHours() {
    const { idleExpiresAtMs = 0, lastSeenAtMs } = await shop.stored();
    return (idleExpiresAtMs - lastSeenAtMs) / HOUR_MS;
  }
  return { ...shop, idleHours };
}

function atLogin(details: object): Partial<SessionOptions> {
  return {
    login: (_values, request) =>
      ["/login", "/confirm"].includes(request.path) ? details : undefined,
  };
}

describe("a change of maxAge", () => {
  it("changes the idle timeout in both directions, and keeps the token", async () => {
    const { visitor, idleHours } = await openWith({});
    await visitor.logIn(7);
    const { token } = visitor;

    for (const hours of [24, 0.5, 48]) {
      await visitor.open(`/for/${hours}`);
      expect([await idleHours(), visitor.token]).toEqual([hours, token]);
    }
  });

  it("stays within the idle timeout that the login set", async () => {
    const { visitor, idleHours } = await openWith(atLogin({ idleTimeoutMs: HOUR_MS }));
    await visitor.logIn(7);

    await visitor.open("/for/0.5");
    expect(await idleHours()).toBe(0.5);
    await visitor.open("/for/24");
    expect(await idleHours()).toBe(1);
  });

  it("stays within the idle timeout that the login set at an older instance", async () => {
    const { sessions, visitor, idleHours } = await openWith({});
    const attributes = { id: "x", cookie: '{"maxAge":3600000,"idleMs":3600000}' };
    const lifetime = { idleTimeoutMs: HOUR_MS / 2, maxIdleTimeoutMs: 100 * HOUR_MS };
    const { token } = await sessions.create({ policy: "express-session", attributes, ...lifetime });
    visitor.jar.setCookieSync(
      `__Host-session=${token.reveal()}; Secure; Path=/`,
      "https://shop.example",
    );

    await visitor.open("/for/24");

    expect(await idleHours()).toBe(0.5);
  });
});

it.each(["/for/9600", "/renew"])("keeps the login's deadline and policy after %s", async (path) => {
  const notAfterMs = Date.now() + HOUR_MS / 4;
  const { clock, visitor, stored } = await openWith(atLogin({ notAfterMs, policy: "remember-me" }));
  await visitor.logIn(7);

  expect(await visitor.open(path)).toMatchObject({ user: { id: 7 } });

  expect(await stored()).toMatchObject({ policy: "remember-me" });
  clock.shiftMs = HOUR_MS / 4;
  expect((await visitor.open()).user).toBeUndefined();
});

it("keeps each limit that a repeated call of login does not return", async () => {
  const first = { notAfterMs: Date.now() + HOUR_MS / 4, policy: "strong", aal: 2 };
  const { visitor, stored } = await openWith({
    login: (_values, { path }) => ({ idleTimeoutMs: 60_000, ...(path === "/login" && first) }),
  });
  await visitor.logIn(7);
  const { authenticatedAtMs } = await stored();

  for (let count = 0; count < 4; count++) await visitor.open("/renew");

  const { absoluteExpiresAtMs, ...session } = await stored();
  expect(session).toMatchObject({ policy: "strong", aal: 2, authenticatedAtMs });
  // The authority subtracts one second from a deadline, but must not do so for each session.
  expect(Math.round((first.notAfterMs - absoluteExpiresAtMs) / 1_000)).toBeLessThan(3);
});

it.each([
  { policy: "remember-me" },
  { policy: "remember-me", idleTimeoutMs: HOUR_MS / 2 },
  { policy: "remember-me", notAfterMs: Date.now() + 9_000 * HOUR_MS },
  { policy: "strong", aal: 2, notAfterMs: Date.now() + HOUR_MS },
])("keeps the limits of %o, even if login later returns undefined for them", async (first) => {
  const later = Object.fromEntries(Object.keys(first).map((key) => [key, undefined]));
  const { clock, visitor, stored } = await openWith({
    login: (_values, { path }) => (path === "/login" ? first : later),
  });
  await visitor.logIn(7);
  const before = await stored();

  clock.shiftMs = HOUR_MS / 12;
  await visitor.open("/renew");

  const { absoluteExpiresAtMs, ...session } = await stored();
  expect(session).toMatchObject({ state: "active", policy: first.policy, aal: before.aal });
  // A session ends up to one second before its `notAfterMs`, depending on how long its creation took.
  expect(absoluteExpiresAtMs).toBeLessThanOrEqual(before.absoluteExpiresAtMs + 1_000);
});

it("gives a new login a new deadline", async () => {
  const { clock, visitor, stored } = await openWith(atLogin({ absoluteTimeoutMs: HOUR_MS }));
  await visitor.logIn(7);
  const before = await stored();

  clock.shiftMs = HOUR_MS / 2;
  await visitor.open("/confirm");

  expect((await stored()).absoluteExpiresAtMs - before.absoluteExpiresAtMs).toBeGreaterThanOrEqual(
    HOUR_MS / 2,
  );
});

it("ends a session that names a user but was created before the subject option", async () => {
  const { sessions, visitor, start, stored } = await openWith({});
  await visitor.open("/set?userId=ada&cart=coat");
  const before = visitor.copy();
  visitor.instances = [await start({ subject: userIdOf })];
  await sessions.revokeSubject("ada");

  expect((await visitor.open()).cart).toBeUndefined();
  await visitor.open("/set?userId=ada");

  expect(await stored(before)).toMatchObject({ ended: { reason: "security-policy" } });
  expect(await stored()).toMatchObject({ subject: "ada", state: "active" });
});

describe("a request from another device than the policy allows", () => {
  const options = {
    policy: "bound",
    unset: "destroy" as const,
    saveUninitialized: true,
    binding: (request: Request) => ({ deviceId: request.get("x-device") ?? "home" }),
  };
  const headers = { "x-device": "away" };

  it("has no session, and leaves the cookie alone", async () => {
    const { visitor } = await openWith(options);
    await visitor.logIn(7);

    expect(await (await visitor.send("/", { headers })).json()).not.toHaveProperty("user");

    expect(await visitor.open()).toMatchObject({ user: { id: 7 } });
  });

  it.each(["/end", "/unset", "/logout", "/login?username=8&password=right"])(
    "revokes the session by %s",
    async (path) => {
      const { visitor, stored } = await openWith(options);
      await visitor.logIn(7);

      await visitor.copy().send(path, { headers });

      expect(await stored()).toMatchObject({ state: "revoked" });
    },
  );
});
