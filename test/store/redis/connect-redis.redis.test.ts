import { createServer } from "node:http";

import { expressSessionCookie } from "@coatcheck/client/express";
import { RedisStore } from "connect-redis";
import express from "express";
import expressSession from "express-session";
import { createClient } from "redis";
import { CookieJar } from "tough-cookie";
import { expect, it, onTestFinished } from "vitest";

import { serve } from "../../adapters/web/frameworks/framework.ts";
import { onNode } from "../../adapters/web/frameworks/http.ts";
import {
  Browser,
  FRAMEWORKS,
  openSite,
  type Site,
  startApplication,
} from "../../adapters/web/site.ts";
import { deployment } from "../../kit/deployment/vitest.ts";
import { runCli } from "../../kit/process/run-cli.ts";

const SECRET = "keyboard cat";

/**
 * Starts the old application, and returns a function that logs a user in and returns the cookie.
 */
async function startOld(url: string): Promise<(user: string) => Promise<string>> {
  const client = await createClient({ url }).connect();
  const store = new RedisStore({ client });
  const app = express().use(
    expressSession({ secret: SECRET, store, resave: false, saveUninitialized: false }),
  );
  app.post("/open", (request, response) => {
    Object.assign(request.session, { userId: request.get("x-user") });
    if (request.get("x-user") === "remembered") request.session.cookie.maxAge = 86_400_000;
    response.end();
  });
  const { send, close } = await serve(createServer(app));
  onTestFinished(() => {
    close();
    client.destroy();
  });
  return async (user) => {
    const { cookies, body } = await send({
      method: "POST",
      route: "open",
      headers: { "x-user": user },
    });
    await body;
    return cookies.join();
  };
}

/** Logs users in to the old application, imports their sessions and returns their old cookies. */
async function importUsers(users: readonly string[]): Promise<Site & { oldCookies: string[] }> {
  const redis = await deployment.startRedis();
  const oldCookies = await Promise.all(users.map(await startOld(redis.url)));
  const site = await openSite(onNode);
  const { code, stderr } = await runCli(
    ["import", "acme", "--from", redis.url, "--format", "connect-redis", "--map", "subject=userId"],
    { COATCHECK_TARGET: site.authority.address },
  );
  expect(code, stderr).toBe(0);
  return { ...site, oldCookies };
}

it("keeps a cookie without an expiry from outliving the browser, also after rotations", async () => {
  const { sessions, clock, oldCookies } = await importUsers(["ada", "remembered"]);
  const options = { imported: expressSessionCookie(SECRET), rotation: { everyMs: 60_000 }, clock };
  const served = await startApplication(onNode, sessions, options);

  for (const [index, old] of oldCookies.entries()) {
    const browser = new Browser([served]);
    browser.store(old);
    const exchanged = await browser.get("user");
    await browser.get("user");
    clock.shiftMs += 61_000;
    const rotated = await browser.get("user");
    const renewed = await browser.post((c) => c.rotate({ trigger: "privilege-change" }));

    for (const { cookies } of [exchanged, rotated, renewed]) {
      expect(cookies[0]).toMatch(/^__Host-session=cc1_/);
      expect(cookies[0]?.includes("Max-Age")).toBe(index === 1);
    }
  }
});

it.for([
  [{ domain: "shop.example" }, false, "200 ada"],
  [{ domain: "shop.example" }, true, "200 ada"],
  [{}, false, "401 no-token"],
] as const)(
  "does not mistake an old cookie that www and app share for a stolen one: %o, keep: %s",
  async ([cookie, keep, atApp]) => {
    const { sessions, clock, oldCookies } = await importUsers(["ada"]);
    const imported = { ...expressSessionCookie(SECRET), keep };
    const served = await startApplication(onNode, sessions, { imported, cookie });
    const jar = new CookieJar(undefined, { prefixSecurity: "strict" });
    jar.setCookieSync(`${oldCookies.join()}; Domain=shop.example`, "https://www.shop.example");
    async function visit(host: string): Promise<string> {
      const browser = new Browser([served], jar, `https://${host}`);
      return (await browser.get("user", { headers: { host } })).is;
    }

    expect(await visit("www.shop.example")).toBe("200 ada");
    clock.shiftMs += 120_000;

    expect(await visit("app.shop.example")).toBe(atApp);
    expect(await visit("www.shop.example")).toBe("200 ada");
  },
);

it("moves the users of connect-redis by the guide: every adapter exchanges a cookie once", async () => {
  const { sessions, clock, oldCookies } = await importUsers(FRAMEWORKS.map(([name]) => name));

  for (const [index, [name, framework]] of FRAMEWORKS.entries()) {
    const imported = expressSessionCookie(["a newer secret", SECRET]);
    const browser = new Browser([await startApplication(framework, sessions, { imported })]);
    browser.store(oldCookies[index] ?? "");
    const [tab, thief] = [browser.copy(), browser.copy()];
    const old = `connect.sid=${browser.cookie("connect.sid")}`;
    expect(
      await browser.get("user", {
        headers: { cookie: old.replace(/\.[^.]+$/, `.${"A".repeat(43)}`) },
      }),
    ).toMatchObject({ is: "401 no-token", cookies: [] });

    const first = await Promise.all([browser.get("user"), tab.get("user")]);

    expect(first.map(({ is }) => is)).toEqual([`200 ${name}`, `200 ${name}`]);
    expect([tab.token, browser.cookie("connect.sid")]).toEqual([browser.token, ""]);
    // From here on another exchange over HTTPS would end the session.
    clock.shiftMs += 120_000;
    const headers = { "x-forwarded-proto": "https" };
    const both = { ...headers, cookie: `${old}; __Host-session=${browser.token}` };
    expect(await browser.get("user", { headers: both })).toMatchObject({
      is: `200 ${name}`,
      cookies: [],
    });
    expect((await thief.get("user", { headers })).is).toBe("401 revoked");
  }
});
