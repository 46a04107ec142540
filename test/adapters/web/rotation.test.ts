import { describe, expect, it } from "vitest";

import { eventually } from "../../kit/time/eventually.ts";
import type { Framework } from "./frameworks/framework.ts";
import { onNode } from "./frameworks/http.ts";
import { connect, FRAMEWORKS, openSite, type Site } from "./site.ts";

const everyMs = 600_000;

/** Opens a site whose user has a token that the next request rotates. */
async function openDue(framework: Framework): Promise<Site> {
  const site = await openSite(framework, { rotation: { everyMs, when: () => true } });
  await site.browser.logIn();
  expect(await site.browser.get("user")).toMatchObject({ is: "200 ada", cookies: [] });
  site.clock.shiftMs += everyMs;
  return site;
}

describe.for(FRAMEWORKS)("periodic rotation on %s", ([, framework]) => {
  it("renews the cookie even if the handler fails, and gives every tab the same token", async () => {
    const { browser, sessions } = await openDue(framework);
    const tab = browser.copy();

    const { is, cookies } = await browser.post(() =>
      Promise.reject(new Error("a fault of the handler")),
    );

    expect(is).toBe("500");
    expect(browser.token).not.toBe(tab.token);
    expect(Number(/Max-Age=(\d+)/.exec(cookies.join())?.[1])).toBeLessThanOrEqual(43_200 - 600);
    expect((await tab.get("user")).is).toBe("200 ada");
    expect(tab.token).toBe(browser.token);
    expect(await browser.get("user")).toMatchObject({ is: "200 ada", cookies: [] });
    expect(sessions.status().followers).toBe(0);
  });

  it("ends the session of a thief who rotated first, when its owner comes back", async () => {
    const { browser, clock } = await openDue(framework);
    const thief = browser.copy();
    await thief.get("user");
    clock.shiftMs += 120_000;

    expect((await browser.get("user")).is).toBe("401 revoked");
    expect((await thief.get("user")).is).toBe("401 revoked");
  });

  it("does not let a slow response overwrite the token of a step-up in another tab", async () => {
    const { browser, sessions } = await openDue(framework);

    const slow = await browser.post(async () => {
      await browser.post((c) => c.rotate({ trigger: "reauthentication", aal: 2 }));
      await eventually(() => sessions.status().followers === 0, { timeoutMs: 30_000 });
    });

    expect(slow).toMatchObject({ is: "200 ada", cookies: [] });
    expect((await browser.get("strong")).is).toBe("200 ada");
  });

  it("does not rotate a bearer token", async () => {
    const { browser, sessions } = await openDue(framework);

    expect(
      await browser.get("user", { headers: { authorization: `Bearer ${browser.token}` } }),
    ).toMatchObject({ is: "200 ada", cookies: [] });

    expect(await sessions.validate(browser.token)).toMatchObject({ superseded: false });
  });
});

describe("periodic rotation", () => {
  it("waits for a GET, and is not postponed by updates", async () => {
    const { browser, clock } = await openSite(onNode, { rotation: { everyMs } });
    await browser.logIn();
    await browser.get("user");
    clock.shiftMs += everyMs;

    expect(await browser.post((c) => c.update({ set: { cart: "hat" } }))).toMatchObject({
      is: "200 ada",
      cookies: [expect.stringMatching(/^__Host-session-version=/)],
    });
    expect((await browser.get("user")).cookies).toHaveLength(1);
  });

  it("knows the age of a token that this process has never seen", async () => {
    const { browser, clock, authority } = await openSite(onNode, { rotation: { everyMs } });
    const { token } = await connect(authority.address).create({ subject: "ada" });
    browser.store(`__Host-session=${token.reveal()}; Secure; Path=/`);
    clock.shiftMs += everyMs;
    await connect(authority.address).validate(token);

    expect((await browser.get("user")).cookies).toHaveLength(1);
  });
});

it("counts a request that replaces the token as activity", async () => {
  const { browser, clock } = await openSite(onNode);
  await browser.logIn();
  clock.shiftMs = 20 * 60_000;
  await browser.post((coatcheck) => coatcheck.rotate({ trigger: "privilege-change" }));

  clock.shiftMs = 40 * 60_000;

  expect((await browser.get("user")).is).toBe("200 ada");
});

it("names the missing trigger if a handler rotates without options", async () => {
  const { browser } = await openSite(onNode);
  await browser.logIn();
  let failure: unknown;

  await browser.post((c) =>
    c.rotate(undefined as never).catch((error: unknown) => (failure = error)),
  );

  expect(failure).toMatchObject({ code: "COATCHECK_INVALID_ARGUMENT" });
  expect(String(failure)).toContain("trigger");
});
