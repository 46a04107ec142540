import { createServer } from "node:http";

import { expressSessionCookie } from "@coatcheck/client/express";
import { RedisStore } from "connect-redis";
import express from "express";
import expressSession from "express-session";
import { createClient } from "redis";
import { expect, it, onTestFinished } from "vitest";

import { startRedisServer } from "../../fixtures/redis-server.js";
import { runOperator } from "../support/operator.js";
import { serve } from "../web/frameworks/framework.js";
import { onNode } from "../web/frameworks/http.js";
import { Browser, FRAMEWORKS, openSite, startApplication } from "../web/site.js";

const SECRET = "keyboard cat";

/** Starts the application of before, and returns its login, which returns the cookie. */
async function startOld(url: string): Promise<(user: string) => Promise<string>> {
  const client = await createClient({ url }).connect();
  const store = new RedisStore({ client });
  const app = express().use(
    expressSession({ secret: SECRET, store, resave: false, saveUninitialized: false }),
  );
  app.post("/open", (request, response) => {
    Object.assign(request.session, { userId: request.get("x-user") });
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

it("moves the users of connect-redis by the guide: every adapter exchanges a cookie once", async () => {
  const redis = await startRedisServer();
  onTestFinished(() => redis.stop());
  const logIn = await startOld(redis.url);
  const oldCookies = await Promise.all(FRAMEWORKS.map(([name]) => logIn(name)));
  const { authority, sessions, clock } = await openSite(onNode);
  const { code, stderr } = await runOperator(
    ["import", "acme", "--from", redis.url, "--format", "connect-redis", "--map", "subject=userId"],
    { COATCHECK_TARGET: authority.address },
  );
  expect(code, stderr).toBe(0);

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
    // From here on another exchange would end the session.
    clock.shiftMs += 120_000;
    const both = { cookie: `${old}; __Host-session=${browser.token}` };
    expect(await browser.get("user", { headers: both })).toMatchObject({
      is: `200 ${name}`,
      cookies: [],
    });
    expect((await thief.get("user")).is).toBe("401 revoked");
  }
});
