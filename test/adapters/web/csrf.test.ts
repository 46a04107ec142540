import { isCrossOrigin } from "@coatcheck/client/cookies";
import { coatcheck } from "@coatcheck/client/http";
import { describe, expect, it } from "vitest";

import { WEB_FRAMEWORKS } from "./frameworks/http.ts";
import { type Browser, FRAMEWORKS, openSite } from "./site.ts";

const secrets = ["a secret of at least thirty-two bytes"];
const COOKIE = "__Host-session-csrf";

async function post(browser: Browser, headers: Record<string, string>): Promise<string> {
  return (await browser.get("user", { method: "POST", headers })).is;
}

describe("an origin", () => {
  function passes(origin: string, host: string, trusted: string[] = []): boolean {
    return !isCrossOrigin((name) => ({ origin, host })[name], trusted);
  }

  it.for<[string, string, boolean]>([
    ["https://shop.example", "shop.example:443", true],
    ["http://shop.example", "shop.example:80", true],
    ["https://shop.example", "shop.example:80", true],
    ["https://shop.example:443", "Shop.Example", true],
    ["https://[::1]", "[::1]:443", true],
    ["https://shop.example:8443", "shop.example:8443", true],
    ["http://shop.example", "shop.example:443", false],
    ["https://shop.example", "shop.example:8443", false],
    ["https://shop.example:8443", "shop.example:443", false],
    ["http://shop.example:8080", "shop.example:80", false],
    ["https://blog.shop.example", "shop.example:443", false],
    ["https://shop.example", "", false],
    ["file://", "", false],
    ["null", "null", false],
  ])("%s is that of the host %j: %s", ([origin, host, isOwn]) => {
    expect(passes(origin, host)).toBe(isOwn);
  });

  it.for<[string, string, boolean]>([
    ["https://app.example", "https://app.example:443", true],
    ["http://app.example", "http://app.example:80", true],
    ["https://app.example:443", "https://app.example", true],
    ["https://app.example", "https://App.Example/", true],
    ["https://xn--bcher-kva.example", "https://bücher.example", true],
    ["capacitor://localhost", "capacitor://localhost/", true],
    ["ionic://localhost", "capacitor://localhost", false],
    ["null", "capacitor://localhost", false],
    ["http://app.example", "https://app.example:443", false],
    ["https://app.example", "https://app.example:80", false],
    ["https://app.example/page", "https://app.example", false],
  ])("%s is trusted as %s: %s", async ([origin, trusted, isTrusted]) => {
    expect(passes(origin, "shop.example", [trusted])).toBe(isTrusted);
    const { browser } = await openSite(WEB_FRAMEWORKS["Express 5"], {
      csrf: { trustedOrigins: [trusted] },
    });
    await browser.logIn();
    expect(await post(browser, { origin })).toBe(isTrusted ? "200 ada" : "403 cross-origin");
  });

  it.for(["*", "https://*.example.com", "*.example.com", "https://example.com:*"])(
    "cannot be the wildcard %s",
    async (wildcard) => {
      const { sessions } = await openSite(WEB_FRAMEWORKS["Express 5"]);

      expect(() => coatcheck(sessions, { csrf: { trustedOrigins: [wildcard] } })).toThrow(
        "Wildcards are not supported",
      );
    },
  );
});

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
  it("accepts its own form from a proxy that adds the default port to Host", async () => {
    const { browser } = await openSite(framework);
    await browser.logIn();

    expect(await post(browser, { host: "shop.example:443", origin: "https://shop.example" })).toBe(
      "200 ada",
    );
    expect(await post(browser, { host: "shop.example:80", origin: "http://shop.example" })).toBe(
      "200 ada",
    );
  });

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
