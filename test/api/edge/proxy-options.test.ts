// The options for real infrastructure, without a proxy. `test/external/proxies` runs them through proxies.

import { get } from "node:http";

import { describe, expect, it } from "vitest";

import { outcomeOf, startEdgeDeployment } from "./deployment.ts";

const APP = "https://app.example";
const CORS = { cors: true, csrf: { trusted_origins: [APP] } };
const PREFLIGHT = {
  "x-forwarded-method": "OPTIONS",
  origin: APP,
  "access-control-request-method": "PUT",
};
const NAVIGATION = { "sec-fetch-mode": "navigate", "x-forwarded-uri": "/orders?page=2" };

describe("cors", () => {
  it("passes only a preflight from a trusted origin, and never with an identity", async () => {
    const { auth, logIn, configure } = await startEdgeDeployment({ csrf: CORS.csrf });
    expect(await outcomeOf(auth("orders", "", PREFLIGHT))).toBe("401 no-token");

    configure(CORS);

    const { status, headers } = await auth("orders", await logIn(), PREFLIGHT);
    expect(status).toBe(200);
    expect(
      [...headers].filter(([name, value]) => name.includes("x-session") && value !== ""),
    ).toEqual([]);
    for (const changed of [
      { origin: `${APP}.evil.example` },
      { origin: "null" },
      { origin: "file://" },
      { "access-control-request-method": "" },
      { "x-forwarded-method": "GET" },
      { "sec-websocket-version": "13" },
    ]) {
      expect(await outcomeOf(auth("orders", "", { ...PREFLIGHT, ...changed }))).toBe(
        "401 no-token",
      );
    }
    expect(await outcomeOf(auth("unknown", "", PREFLIGHT))).toBe("503 unavailable");
  });

  it("trusts an origin that is listed with its default port", async () => {
    const csrf = { trusted_origins: [`${APP}:443`] };
    const { url } = await startEdgeDeployment({ ...CORS, csrf });

    const { headers } = await fetch(`${url}/v1/me/user`, { method: "OPTIONS", headers: PREFLIGHT });

    expect(headers.get("access-control-allow-origin")).toBe(APP);
  });

  it("answers a preflight itself only for me and logout", async () => {
    const { url } = await startEdgeDeployment(CORS);
    async function statusOf(route: string, origin = APP): Promise<number> {
      const headers = { ...PREFLIGHT, origin };
      return (await fetch(`${url}/v1/${route}/user`, { method: "OPTIONS", headers })).status;
    }

    expect(await statusOf("me")).toBe(204);
    expect(await statusOf("logout")).toBe(204);
    expect(await statusOf("logout", "https://evil.example")).toBe(405);
    expect(await statusOf("validate")).toBe(405);
  });
});

describe("proxy", () => {
  it("reads the method and the URL from the named headers alone", async () => {
    const { auth, logIn } = await startEdgeDeployment({
      proxy: { method_header: "X-Original-Method" },
    });
    const token = await logIn();
    const url = { "x-original-url": "https://shop.example/" };
    const post = { "x-original-method": "POST" };
    const forged = { origin: "https://evil.example", "x-forwarded-host": "evil.example" };

    expect(await outcomeOf(auth("user", token, url))).toBe("503 unavailable");
    expect(await outcomeOf(auth("user", token, post))).toBe("503 unavailable");
    expect(await outcomeOf(auth("user", token, { ...url, ...post, ...forged }))).toBe(
      "403 cross-origin",
    );
    expect(
      await outcomeOf(auth("user", token, { ...url, ...post, origin: "https://shop.example" })),
    ).toBe("200 ada");
  });

  it("uses the default rule if the proxy names none, but not for an unknown one", async () => {
    const { auth, logIn } = await startEdgeDeployment({ proxy: { default_rule: "orders" } });
    const token = await logIn();

    expect((await auth("", token)).headers.get("x-session-assertion")).toMatch(/^eyJ/);
    expect(await outcomeOf(auth(""))).toBe("401 no-token");
    expect(await outcomeOf(auth("unknown", token))).toBe("503 unavailable");
  });

  it("responds with 503 and keeps the cookie if a bound address is unknown", async () => {
    const { auth, logIn, url } = await startEdgeDeployment({
      proxy: { address_header: "X-Real-IP" },
    });
    const device = { ipAddress: "2001:db8::1", userAgent: "Firefox" };
    const token = await logIn({ subject: "bob", policy: "bound", device });

    for (const headers of [{ "x-forwarded-for": device.ipAddress }, { "x-real-ip": "unix:" }]) {
      for (const rule of ["user", "public"]) {
        const response = await auth(rule, token, headers);
        expect([response.status, response.headers.getSetCookie()]).toEqual([503, []]);
      }
    }
    expect(await outcomeOf(auth("user", token, { "x-real-ip": "[2001:db8::1]:443" }))).toBe(
      "200 bob",
    );
    expect(await outcomeOf(auth("user", await logIn()))).toBe("200 ada");
    expect(
      await outcomeOf(auth("user", await logIn({ subject: "eve", policy: "browser", device }))),
    ).toBe("401 binding-mismatch");
    expect(
      await outcomeOf(auth("user", await logIn({ anonymous: true, policy: "browser", device }))),
    ).toBe("401 binding-mismatch");
    const post = { method: "POST", headers: { cookie: `__Host-session=${token}` } };
    const body = JSON.stringify({ token });
    expect(await outcomeOf(fetch(`${url}/v1/validate/user`, { ...post, body }))).toBe(
      "401 binding-mismatch",
    );
    expect(await outcomeOf(fetch(`${url}/v1/logout/user`, post))).toBe("204");
  });
});

describe("login", () => {
  async function start(login: object) {
    const { url } = await startEdgeDeployment({ login });
    // `fetch` would overwrite Sec-Fetch-Mode.
    return async (changed: Record<string, string | undefined>): Promise<unknown> => {
      const all = Object.entries({ "x-forwarded-method": "GET", ...NAVIGATION, ...changed });
      const headers = Object.fromEntries(all.filter(([, value]) => Boolean(value)));
      return await new Promise((resolve) => {
        get(`${url}/v1/auth/user?redirect`, { headers }, (response) => {
          resolve(response.resume().headers.location ?? response.statusCode);
        });
      });
    };
  }

  it("redirects only navigations", async () => {
    const locationOf = await start({ url: "/login" });
    const expected = "/login?return_to=%2Forders%3Fpage%3D2";
    const old = { "sec-fetch-mode": undefined, accept: "text/html,*/*" };

    expect(await locationOf({})).toBe(expected);
    expect(await locationOf(old)).toBe(expected);
    for (const changed of [
      { "sec-fetch-mode": "cors", accept: "text/html" },
      { ...old, accept: "*/*" },
      { ...old, "x-requested-with": "XMLHttpRequest" },
      { "x-forwarded-method": "POST" },
      { authorization: "Bearer cc1_x" },
      { "x-forwarded-uri": undefined },
    ]) {
      expect(await locationOf(changed), JSON.stringify(changed)).toBe(401);
    }
  });

  it("omits a return path that could lead to another site or is too long", async () => {
    const locationOf = await start({ url: "/login" });
    const targets = String.raw`//evil.example /\evil.example /.//evil.example /a/..//evil.example
      /%2Fevil.example /%5cevil.example /%09/evil.example /%252fevil.example /%0d%0aa:b /ÿ`;

    for (const target of [...targets.split(/\s+/), "/\t/evil.example", `/${"a".repeat(2_048)}`]) {
      expect(await locationOf({ "x-forwarded-uri": target }), target).toBe("/login");
    }
    expect(await locationOf({ "x-forwarded-uri": "/?a=%0d%0a&return_to=//b" })).toBe(
      "/login?return_to=%2F%3Fa%3D%250d%250a%26return_to%3D%2F%2Fb",
    );
  });

  it("does not redirect the login page to itself", async () => {
    const url = "https://id.example/login?app=shop";
    const locationOf = await start({ url, return_parameter: "next" });

    for (const target of ["/login", "/LOGIN/", "/login/otp?a"]) {
      const headers = { "x-forwarded-host": "id.example", "x-forwarded-uri": target };
      expect(await locationOf(headers), target).toBe(401);
    }
    expect(await locationOf({ "x-forwarded-uri": "/login" })).toBe(`${url}&next=%2Flogin`);
  });
});

describe("strip_token", () => {
  it("follows the cookie's name, and can differ by rule", async () => {
    const { auth, logIn } = await startEdgeDeployment({
      strip_token: true,
      cookie: { name: "__Host-a.b" },
      rules: { user: {}, account: { strip_token: false } },
    });
    const cookie = `__Host-a.b=${await logIn()}; __Host-aXb=1; __Secure-a.b-recovery=2; c=3,4`;

    expect((await auth("user", "", { cookie })).headers.get("cookie")).toBe("__Host-aXb=1; c=3,4");
    expect((await auth("account", "", { cookie })).headers.has("x-coatcheck-credentials")).toBe(
      false,
    );
    expect((await auth("account?credentials", "", { cookie })).headers.get("cookie")).toBe(cookie);
  });
});
