import { describe, expect, it } from "vitest";

import { WEB_FRAMEWORKS } from "./frameworks/http.ts";
import { type Browser, FRAMEWORKS, openSite } from "./site.ts";

const secrets = ["a secret of at least thirty-two bytes"];
const COOKIE = "__Host-session-csrf";

async function post(browser: Browser, headers: Record<string, string>): Promise<string> {
  return (await browser.get("user", { method: "POST", headers })).is;
}

describe.for(FRAMEWORKS)("the adapter on %s (S-61)", ([, framework]) => {
  it("refuses cross-site requests, including a login", async () => {
    const { browser } = await openSite(framework, {
      csrf: { trustedOrigins: ["https://friend.example"] },
    });
    const foreign = { "sec-fetch-site": "cross-site" };
    expect(
      await browser.post((c) => c.login({ subject: "mallory" }), { headers: foreign }),
    ).toMatchObject({ is: "403 cross-origin", cookies: [] });
    await browser.logIn();

    expect(await post(browser, { "sec-fetch-site": "same-site" })).toBe("403 cross-origin");
    expect(await post(browser, { origin: "https://evil.example" })).toBe("403 cross-origin");
    expect(await post(browser, { origin: "null" })).toBe("403 cross-origin");
    expect(await post(browser, { ...foreign, authorization: "Basic eDp5" })).toBe(
      "403 cross-origin",
    );
    expect(await post(browser, { "sec-fetch-site": "same-origin" })).toBe("200 ada");
    expect(await post(browser, { ...foreign, origin: "https://friend.example" })).toBe("200 ada");
    expect(await post(browser, { ...foreign, authorization: `Bearer ${browser.token}` })).toBe(
      "200 ada",
    );
  });

  it("requires this session's CSRF token, which stays valid after a rotation", async () => {
    const { browser } = await openSite(framework, { csrf: { secrets } });
    const mallory = browser.copy();
    await mallory.logIn({ subject: "mallory" });
    await browser.logIn();
    const headers = { "x-csrf-token": browser.cookie(COOKIE) };

    expect(await post(browser, {})).toBe("403 csrf-token");
    browser.store(`${COOKIE}=${mallory.cookie(COOKIE)}; Secure; Path=/`);
    expect(await post(browser, { "x-csrf-token": browser.cookie(COOKIE) })).toBe("403 csrf-token");
    // The refusal has replaced the planted cookie.
    expect(await post(browser, { "x-csrf-token": browser.cookie(COOKIE) })).toBe("200 ada");
    expect(
      (await browser.post((c) => c.rotate({ trigger: "privilege-change" }), { headers })).is,
    ).toBe("200 ada");
    expect(await post(browser, headers)).toBe("200 ada");
  });

  it("skips the checks for an exempt request", async () => {
    const { browser } = await openSite(framework, { csrf: { secrets, exempt: () => true } });
    await browser.logIn();

    expect(await post(browser, { "sec-fetch-site": "cross-site" })).toBe("200 ada");
  });
});

describe.for(Object.entries(WEB_FRAMEWORKS))("a page on %s (S-61)", ([, framework]) => {
  it("opens from a cross-site link, and accepts the CSRF token in its form", async () => {
    const { browser } = await openSite(framework, { csrf: { secrets } });
    await browser.logIn();
    let field = "";
    await browser.get("user", {
      headers: { "sec-fetch-site": "cross-site" },
      handler: (c) => (field = c.csrfToken()),
    });
    const headers = {
      "content-type": "application/x-www-form-urlencoded",
      host: "shop.example",
      origin: "https://shop.example",
    };
    const form = { method: "POST", headers };

    expect(
      (await browser.get("user", { ...form, body: `_csrf=${field}&text=${"a".repeat(90_000)}` }))
        .is,
    ).toBe("200 ada");
    expect((await browser.get("user", { ...form, body: `_csrf=x${field}&_csrf=y` })).is).toBe(
      "403 csrf-token",
    );
  });
});
