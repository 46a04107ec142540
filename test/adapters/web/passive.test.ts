import { createServer } from "node:http";

import { coatcheck } from "@coatcheck/client/express";
import { forwardingHeaders, type RequestSession } from "@coatcheck/client/http";
import express from "express";
import { expect, it, onTestFinished, vi } from "vitest";

import { eventually } from "../../kit/time/eventually.ts";
import { serve } from "./frameworks/framework.ts";
import { onNode } from "./frameworks/http.ts";
import { recipe, runModule } from "./manual.ts";
import { Browser, connect, FRAMEWORKS, openSite, startApplication } from "./site.ts";

const MINUTE_MS = 60_000;
const idleTimeoutMs = 10 * MINUTE_MS;

it.for(FRAMEWORKS)(
  "lets a session time out under passive requests in %s",
  async ([, framework]) => {
    const rotation = { everyMs: MINUTE_MS, when: () => true };
    const { browser, clock, sessions, authority } = await openSite(framework, {
      passive: () => true,
      rotation,
    });
    await browser.logIn({ idleTimeoutMs });
    async function handler(caller: RequestSession) {
      await caller.require();
      caller.follow();
      await caller.update({ set: { seen: "yes" } });
      await caller.rotate({ trigger: "privilege-change" });
    }

    for (let poll = 0; poll < 3; poll += 1) {
      clock.shiftMs += 3 * MINUTE_MS;
      expect(await browser.get("user")).toMatchObject({ is: "200 ada", cookies: [] });
    }
    expect((await browser.post(handler)).is).toBe("200 ada");
    // Closing reports the pending touches.
    await sessions.close();
    clock.shiftMs += MINUTE_MS;

    expect(await connect(authority.address, clock).validate(browser.token)).toMatchObject({
      outcome: "expired-idle",
    });
  },
);

it("gives a passive request the token of a rotation whose response was lost", async () => {
  const { browser, sessions } = await openSite(onNode, {
    passive: () => true,
    rotation: { everyMs: MINUTE_MS },
  });
  await browser.logIn();
  const rotated = await sessions.rotate(browser.token, { trigger: "periodic" });

  await browser.get("user");

  expect(browser.token).toBe(rotated.kind === "rotated" && rotated.token.reveal());
});

it.for([
  { caller: false, receiver: false, kind: "valid" },
  { caller: true, receiver: false, kind: "invalid" },
  { caller: false, receiver: true, kind: "invalid" },
])(
  "forwards passive: $caller to a service with passive: $receiver",
  async ({ caller, receiver, kind }) => {
    const { browser, clock, sessions, authority } = await openSite(onNode, {
      passive: () => caller,
    });
    const client = connect(authority.address, clock);
    const service = new Browser([
      await startApplication(onNode, client, { passive: () => receiver }),
    ]);
    await browser.logIn({ idleTimeoutMs });
    let headers = {};
    await browser.post((each) => (headers = forwardingHeaders(each)));

    clock.shiftMs += 6 * MINUTE_MS;
    expect((await service.get("user", { headers })).is).toBe("200 ada");
    await client.close();
    clock.shiftMs += 6 * MINUTE_MS;

    expect((await sessions.validate(browser.token)).kind).toBe(kind);
  },
);

it("shows the manual's banner only in the last minute, despite the cache", async () => {
  const { browser, clock, sessions, authority } = await openSite(onNode);
  await browser.logIn({ idleTimeoutMs });
  const app = express();
  await runModule(recipe("time-left.js", "web.md"), {
    app,
    coatcheck,
    sessions,
    Date: { now: clock.wallMs },
  });
  const { port, close } = await serve(createServer(app));
  onTestFinished(close);
  const headers = { cookie: `__Host-session=${browser.token}` };
  const page = {
    banner: { hidden: true },
    location: { assign: vi.fn() },
    setInterval: vi.fn<(poll: () => Promise<void>) => void>(),
    fetch: (path: string) => fetch(`http://127.0.0.1:${port}${path}`, { headers }),
  };
  await runModule(recipe("banner.js", "web.md"), page);
  async function isShownAfter(minutes: number) {
    clock.shiftMs += minutes * MINUTE_MS;
    await page.setInterval.mock.lastCall?.[0]();
    return !page.banner.hidden;
  }

  expect([await isShownAfter(8), await isShownAfter(1)]).toEqual([false, true]);
  // The clock's jump has ended the cache's lease.
  await eventually(async () => {
    const result = await sessions.validate(browser.token, { touch: false });
    return result.kind === "valid" && result.source === "cache";
  });
  await connect(authority.address, clock).validate(browser.token);
  expect(sessions.peek(browser.token, { touch: false })?.kind).toBe("valid");
  expect([await isShownAfter(0), await isShownAfter(9)]).toEqual([false, true]);
  expect(page.location.assign).not.toHaveBeenCalled();
  await isShownAfter(1);
  expect(page.location.assign).toHaveBeenCalledWith("/login");
});
