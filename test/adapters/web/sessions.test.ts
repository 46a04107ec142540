import { inspect } from "node:util";

import type { RequestSession } from "@coatcheck/client/http";
import { describe, expect, it } from "vitest";

import { eventually } from "../../kit/time/eventually.ts";
import { connect, FRAMEWORKS, openSite } from "./site.ts";

describe.for(FRAMEWORKS)("the adapter on %s", ([, framework]) => {
  it("creates no session implicitly, and responds with 401 on a route that requires one", async () => {
    const { browser } = await openSite(framework);

    expect(await browser.get("open")).toMatchObject({
      is: "200 nobody",
      cookies: [],
      cacheControl: undefined,
    });
    expect(await browser.get("user")).toMatchObject({ is: "401 no-token", cookies: [] });
  });

  it("sets an HttpOnly, Secure, SameSite=Lax cookie at login, and keeps the handler's own cookies (S-48)", async () => {
    const { browser } = await openSite(framework);

    const { cookies, cacheControl } = await browser.logIn();

    expect(cookies).toEqual([
      `__Host-session=${browser.token}; Max-Age=43200; Path=/; HttpOnly; Secure; SameSite=Lax`,
    ]);
    expect([cacheControl, browser.cookie("theme")]).toEqual(["no-store", "dark"]);
  });

  it("gives the handler the session, and hides the token if the handler logs that object", async () => {
    const { browser } = await openSite(framework, { clientId: "web" });
    await browser.logIn({ device: { name: "laptop" } });
    let logged = "";

    const page = await browser.get("user", {
      handler: (c) => (logged = inspect(c, { depth: 9 }) + JSON.stringify(c)),
    });

    expect(page).toMatchObject({ is: "200 ada", cookies: [], cacheControl: "no-store" });
    expect(logged).not.toContain(browser.token);
    expect(await browser.session()).toMatchObject({
      clientId: "web",
      device: { name: "laptop", ipAddress: "127.0.0.1" },
    });
  });

  it("prefers a token in the Authorization header to the cookie, and then leaves the cookie unchanged", async () => {
    const { browser, sessions } = await openSite(framework);
    await browser.logIn();
    const { token } = await sessions.create({ subject: "bob" });
    const headers = { authorization: `bearer ${token.reveal()}` };

    expect((await browser.get("user", { headers })).is).toBe("200 bob");
    expect(await browser.post((c) => c.logout(), { headers })).toMatchObject({
      is: "200 nobody",
      cookies: [],
    });
    expect(await browser.get("user", { headers })).toMatchObject({
      is: "401 revoked",
      cookies: [],
    });
    expect(
      (await browser.get("user", { headers: { authorization: "Bearer of.another.system" } })).is,
    ).toBe("200 ada");
  });

  it("ends the session and clears the cookie at a logout", async () => {
    const { browser } = await openSite(framework);
    await browser.logIn();
    const thief = browser.copy();

    expect((await browser.post((c) => c.logout())).is).toBe("200 nobody");

    expect(browser.token).toBe("");
    expect((await thief.get("user")).is).toBe("401 revoked");
    expect(
      (await browser.post((c) => c.logout(), { headers: { cookie: "__Host-session=%zz" } })).is,
    ).toBe("200 nobody");
  });

  it("rejects a session that another service revoked, returns the reason for the user, and clears the cookie", async () => {
    const { browser, authority } = await openSite(framework);
    await browser.logIn();
    await browser.get("user");

    await connect(authority.address).revokeSubject("ada", {
      reasonUser: "Your password was changed.",
    });
    await eventually(async () => (await browser.get("open")).is === "200 nobody");

    expect(JSON.parse((await browser.get("user")).body)).toMatchObject({
      code: "revoked",
      message: "Your password was changed.",
    });
    expect(browser.token).toBe("");
  });

  it("responds with 401 and clears the cookie if the session has expired or the cookie is malformed", async () => {
    const { browser, clock } = await openSite(framework);
    await browser.logIn();
    clock.shiftMs += 31 * 60_000;

    const { is, body } = await browser.get("user");

    expect([is, browser.token]).toEqual(["401 expired-idle", ""]);
    expect(body).toContain("has expired. Please log in again.");
    browser.store("__Host-session=%00; Secure; Path=/");
    expect([(await browser.get("user")).is, browser.token]).toEqual(["401 malformed", ""]);
  });

  it.for([false, true])(
    "clears a previous store's cookie whose session was never imported, unless imported.keep is true (keep: %s)",
    async (keep) => {
      const { browser } = await openSite(framework, {
        imported: { name: "sid", idOf: String, keep },
      });
      browser.store("sid=an-id-that-was-never-imported; Path=/");

      const { is, cookies } = await browser.get("open");

      expect([is, browser.cookie("sid") !== ""]).toEqual(["200 nobody", keep]);
      // The browser may have logged in since it sent this request.
      expect(cookies.join()).not.toContain("session");
    },
  );

  it("responds with 503 and keeps the cookie if the authority is unreachable", async () => {
    const { browser, authority, clock } = await openSite(framework);
    await browser.logIn();
    const unavailable = { is: "503 unavailable", retryAfter: "1", cookies: [] };

    const logout = await browser.post(async (c) => {
      await authority.close();
      await c.logout();
    });
    clock.shiftMs += 60_000;

    expect([logout, await browser.get("user"), await browser.get("open")]).toMatchObject([
      unavailable,
      unavailable,
      unavailable,
    ]);
    expect((await browser.get("open", { headers: { cookie: "" } })).is).toBe("200 nobody");
  });

  it("serves routes that need no session during an outage if whenUnavailable is continue", async () => {
    const { browser, sessions } = await openSite(framework, { whenUnavailable: "continue" });
    await browser.logIn();
    await sessions.close();

    expect(await browser.get("open")).toMatchObject({ is: "200 nobody", cookies: [] });
    expect(await browser.get("user")).toMatchObject({ is: "503 unavailable", cookies: [] });
  });

  it("creates one anonymous session for concurrent ensureAnySession() calls, and keeps its attributes at login", async () => {
    const { browser } = await openSite(framework);
    const started = await browser.post(async (c) => {
      const [one, other] = await Promise.all([c.ensureAnySession(), c.ensureAnySession()]);
      expect(other.sessionId).toBe(one.sessionId);
      await c.update({ set: { cart: "hat" } });
      await c.require({ allowAnonymous: true });
    });
    const planted = browser.copy();
    expect(started.is).toBe("200");
    expect(await browser.get("user")).toMatchObject({ is: "401 anonymous", cookies: [] });

    await browser.logIn();

    const { subject, policy, attributes } = await browser.session();
    expect([subject, policy, attributes.get("cart")]).toEqual(["ada", "default", "hat"]);
    expect(await planted.get("user")).toMatchObject({ is: "401 rotated", cookies: [] });
    expect(await planted.post((c) => c.ensureAnySession())).toMatchObject({
      is: "401 rotated",
      cookies: [],
    });
  });

  it("ends the previous user's session at login, and sends no cookie to a request with the replaced token", async () => {
    const { browser } = await openSite(framework);
    await browser.logIn();
    await browser.post((c) => c.update({ set: { cart: "hat" } }));
    const inFlight = browser.copy();

    expect(await browser.logIn({ subject: "bob", aal: 7 })).toMatchObject({
      is: "500",
      cookies: [],
    });
    expect((await browser.get("user")).is).toBe("200 ada");
    expect((await browser.logIn({ subject: "bob" })).is).toBe("200 bob");

    expect((await browser.session()).attributes.size).toBe(0);
    expect(await inFlight.get("user")).toMatchObject({ is: "401 rotated", cookies: [] });
  });

  it("responds with 403 until the user reauthenticates at a higher AAL, which replaces the cookie", async () => {
    const { browser, clock } = await openSite(framework);
    await browser.logIn({ aal: 1 });
    const before = browser.copy();
    clock.shiftMs += 120_000;
    expect(await browser.get("strong")).toMatchObject({ is: "403 insufficient-aal", cookies: [] });

    await browser.post((c) => c.rotate({ trigger: "reauthentication", aal: 2 }));

    expect((await browser.get("strong")).is).toBe("200 ada");
    expect(await before.get("strong")).toMatchObject({ is: "401 rotated", cookies: [] });
    clock.shiftMs += 120_000;
    expect(await browser.get("strong")).toMatchObject({
      is: "403 authentication-too-old",
      cookies: [],
    });
    expect(await browser.post((c) => c.require({ audienceClientIds: ["tv"] }))).toMatchObject({
      is: "403 wrong-client",
      cookies: [],
    });
  });

  it("rejects a device-bound cookie from another device, and aborts follow() for that request", async () => {
    let deviceId = "laptop";
    const { browser } = await openSite(framework, {
      binding: () => ({ deviceId, ipAddress: "192.0.2.1", userAgent: "a browser" }),
    });
    await browser.logIn({ policy: "bound" });
    expect((await browser.get("user")).is).toBe("200 ada");
    deviceId = "another";

    const followed = await browser.post((c) => {
      expect(c.follow().signal.aborted).toBe(true);
    });

    expect(followed.is).toBe("200 nobody");
    expect((await browser.get("user")).is).toBe("401 binding-mismatch");
  });

  it("still sends a new cookie if the handler then throws or fails require()", async () => {
    const { browser } = await openSite(framework);

    const failed = await browser.post(async (c) => {
      await c.login({ subject: "ada" });
      throw new Error("a fault of the handler");
    });
    const refused = await browser.post(async (c) => {
      await c.rotate({ trigger: "privilege-change" });
      await c.require({ minAal: 3 });
    });

    expect([failed.is, refused.is]).toEqual(["500", "403 insufficient-aal"]);
    expect((await browser.get("user")).is).toBe("200 ada");
  });

  it("rejects rotate() and login() after the response headers have been sent", async () => {
    const { browser } = await openSite(framework);
    await browser.logIn();
    let late: RequestSession | undefined;
    await browser.post((c) => (late = c));

    await expect(late?.rotate({ trigger: "privilege-change" })).rejects.toThrow(
      "headers were already sent",
    );
    await expect(late?.login({ subject: "bob" })).rejects.toThrow("already sent. Await");

    expect((await browser.get("user")).is).toBe("200 ada");
  });

  it("rejects update() and require() if the session was revoked during the request", async () => {
    const { browser, sessions } = await openSite(framework);
    await browser.logIn();

    const slow = await browser.post(async (c) => {
      await sessions.revokeSubject("ada");
      await expect(c.update({ set: { cart: "hat" } })).rejects.toMatchObject({ status: 401 });
      await c.require();
    });

    expect(slow.is).toBe("401 revoked");
  });

  it("recovers a session after an idle timeout, with a recovery cookie restricted to one path", async () => {
    const path = "/session/recover";
    const { browser, clock } = await openSite(framework, { cookie: { recoveryPath: path } });
    await browser.logIn({ policy: "recoverable" });
    clock.shiftMs += 31 * 60_000;

    expect((await browser.post((c) => c.recover())).is).toBe("401 expired-idle");
    expect((await browser.post((c) => c.recover(), { path })).is).toBe("200 ada");
    expect((await browser.get("user")).is).toBe("200 ada");
    await browser.post((c) => c.logout());
    expect(browser.cookie("__Secure-session-recovery", path)).toBe("");
  });

  it("ends a streaming response when its session is revoked, and stops following the session if the client disconnects", async () => {
    const { browser, sessions, authority } = await openSite(framework);
    await browser.logIn();
    const left = await browser.begin("feed");
    expect(sessions.status().followers).toBe(1);
    left.disconnect();
    await eventually(() => sessions.status().followers === 0);
    const feed = await browser.begin("feed");

    await connect(authority.address).revokeSubject("ada");

    expect(await feed.body).toBe("open");
  });

  it("responds with 500 if the request's tenant is not configured in the SDK client", async () => {
    const { browser } = await openSite(framework, { tenantId: () => "globex" });

    expect((await browser.get("open")).is).toBe("500");
  });
});
