import { createServer } from "node:http";

import { sessionIdOf } from "@coatcheck/client";
import { coatcheck } from "@coatcheck/client/express";
import express from "express";
import { Cookie } from "tough-cookie";
import { expect, it } from "vitest";

import { listenDuringTest } from "../../kit/network/listen.ts";
import { onNode } from "./frameworks/http.ts";
import { recipe, runModule } from "./manual.ts";
import { openSite } from "./site.ts";

const HOUR_MS = 3_600_000;
const CHECKED = { box: "&remember=on", days: 30, lifetimeMs: 720 * HOUR_MS, later: "200 ada" };
const UNCHECKED = { box: "", days: null, lifetimeMs: 12 * HOUR_MS, later: "401 expired-idle" };

/** Returns the lifetime of the session's cookie, or null if it ends with the browser. */
function daysOf(cookies: readonly string[]): number | null {
  const { maxAge } =
    cookies.map((text) => Cookie.parse(text)).find((each) => each?.key === "__Host-session") ??
    expect.fail("no session cookie");
  return maxAge === null ? null : Math.round(Number(maxAge) / 86_400);
}

it.for([
  { ...CHECKED, isGuest: false },
  { ...CHECKED, isGuest: true },
  { ...UNCHECKED, isGuest: false },
  { ...UNCHECKED, isGuest: true },
])(
  "the manual's remember-me box gives a cookie for $days days (from a guest's session: $isGuest)",
  async ({ box, days, lifetimeMs, later, isGuest }) => {
    const { browser, clock, sessions } = await openSite(onNode);
    const app = express().use(express.urlencoded(), coatcheck(sessions));
    await runModule(recipe("remember-me.js", "cookies.md"), {
      app,
      findUser: (id: string) => ({ id }),
    });
    const port = await listenDuringTest(createServer(app));
    if (isGuest) await browser.post((visit) => visit.ensureAnySession());

    const response = await fetch(`http://127.0.0.1:${port}/login`, {
      method: "POST",
      headers: isGuest ? { cookie: `__Host-session=${browser.token}` } : {},
      body: new URLSearchParams(`name=ada&password=demo${box}`),
      redirect: "manual",
    });

    const cookies = response.headers.getSetCookie();
    expect(daysOf(cookies)).toBe(days);
    for (const cookie of cookies) browser.store(cookie);
    const { absoluteExpiresAtMs } = await sessions.get(sessionIdOf(browser.token) ?? "");
    expect((absoluteExpiresAtMs - clock.wallMs()) / lifetimeMs).toBeCloseTo(1);
    // The browser's own application is another service, without any cookie option.
    const rotated = await browser.post((visit) => visit.rotate({ trigger: "privilege-change" }));
    expect(daysOf(rotated.cookies)).toBe(days);
    clock.shiftMs += HOUR_MS;
    expect((await browser.get("user")).is).toBe(later);
  },
);
