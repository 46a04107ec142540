// CORS and the login redirect, in Chromium, through each sample proxy.

import type { RequestListener } from "node:http";

import { type Browser, chromium, type Page } from "playwright-core";
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from "vitest";

import { ALL_PROXIES, startHttpServer, send } from "./backend.ts";
import { deploy } from "./deployment.ts";

let browser: Browser;

beforeAll(async () => {
  browser = await chromium.launch({
    executablePath: process.env["COATCHECK_TEST_CHROMIUM"] ?? "/usr/bin/chromium",
  });
});
afterAll(() => browser.close());

async function openPage(): Promise<Page> {
  const page = await browser.newPage();
  onTestFinished(() => page.close());
  return page;
}

/** A service that handles CORS itself and responds with the subject. */
function serviceFor(origin: string, preflights: unknown[]): RequestListener {
  return ({ method, headers }, response) => {
    if (method === "OPTIONS") preflights.push(headers["x-session-id"] ?? "");
    response.writeHead(200, {
      "access-control-allow-origin": origin,
      "access-control-allow-credentials": "true",
      "access-control-allow-headers": "x-app",
    });
    response.end(JSON.stringify({ code: headers["x-session-subject"] }));
  };
}

/** Fetches from the page, and returns what the page can read. The header x-app needs a preflight. */
async function read(page: Page, url: string, init: object = {}): Promise<string> {
  const options = JSON.stringify({ credentials: "include", headers: { "x-app": "1" }, ...init });
  return await page.evaluate(`fetch("${url}", ${options}).then(async (response) => {
    const { code, session } = JSON.parse((await response.text()) || "{}");
    return [response.status, code, session?.sub, response.headers.get("retry-after")].filter(Boolean).join(" ");
  }, () => "blocked")`);
}

describe.each(ALL_PROXIES)("%s", (name) => {
  it("lets a page on a trusted origin read every response", async () => {
    const appPort = await startHttpServer((_, response) => response.end("app"));
    const app = `http://localhost:${appPort}`;
    const preflights: unknown[] = [];
    const {
      port,
      logIn,
      tcpProxy: line,
      edge,
    } = await deploy(name, {
      keys: { cors: true, csrf: { trusted_origins: [app] }, cookie: { secure: false } },
      edit: (sample) => sample.replace("https://app.invalid", app),
      service: serviceFor(app, preflights),
    });
    const [api, page] = [`http://localhost:${port}`, await openPage()];
    async function setCookie(value: string): Promise<void> {
      await page.context().addCookies([{ name: "coatcheck-session", value, url: api }]);
    }
    await page.goto(`http://127.0.0.1:${appPort}`);
    expect(await read(page, `${api}/`)).toBe("blocked");
    expect(await read(page, `${api}/session/me`, { headers: {} })).toBe("blocked");
    expect(preflights).toEqual([]);

    await page.goto(app);
    expect(await read(page, `${api}/`)).toBe("401 no-token");
    expect(await read(page, `${api}/session/me`)).toBe("401 no-token");
    await setCookie(await logIn());
    expect(await read(page, `${api}/`, { method: "POST" })).toBe("200 ada");
    expect(await read(page, `${api}/payment`)).toBe("403 insufficient-aal");
    expect(await read(page, `${api}/session/me`)).toBe("200 ada");
    expect(await read(page, `${api}/session/logout`, { method: "POST" })).toBe("204");
    expect(await read(page, `${api}/`)).toBe("401 no-token");
    expect(new Set(preflights)).toEqual(new Set([""]));
    for (const origin of [app, "https://evil.example"])
      expect((await send(port, "/", { headers: { origin } })).headers.vary).toBe("Origin");

    await setCookie(await logIn());
    line.cut();
    expect(await read(page, `${api}/`)).toMatch(/^503 unavailable \d+$/);
    await edge.close();
    for (const path of ["/", "/session/me"]) {
      expect(await read(page, api + path, { headers: {} })).toBe(
        name === "Traefik" ? "blocked" : "503 unavailable 1",
      );
      const { headers } = await send(port, path, { headers: { origin: "https://evil.example" } });
      expect(headers["access-control-allow-origin"]).toBeUndefined();
    }
  });

  it("redirects a navigation without a session to the login, and nothing else", async () => {
    const {
      port,
      logIn,
      sessions,
      tcpProxy: line,
    } = await deploy(name, {
      keys: { login: { url: "/login" } },
    });
    const [site, page] = [`http://localhost:${port}`, await openPage()];
    const headers = { "sec-fetch-mode": "navigate", "x-forwarded-uri": "/forged" };

    await page.goto(`${site}/orders/a%20b?page=2&to=//b`);

    const { pathname, searchParams } = new URL(page.url());
    expect([pathname, ...searchParams]).toEqual([
      "/login",
      ["return_to", "/orders/a%20b?page=2&to=//b"],
    ]);
    expect(await read(page, `${site}/orders`)).toBe("401 no-token");
    expect((await send(port, "/", { method: "POST", headers })).verdict).toBe("401 no-token");
    expect((await send(port, "/login/", { headers })).verdict).toBe("401 no-token");
    expect((await send(port, "/session/me", { headers })).verdict).toBe("401 no-token");
    const token = await logIn();
    expect((await send(port, "/payment", { token, headers })).verdict).toBe("403 insufficient-aal");

    const revoked = await logIn({ subject: "bob" });
    await sessions.revokeSubject("bob");
    const answer = await send(port, "/a", { token: revoked, headers });
    expect(answer.verdict).toMatch(/^302/);
    expect(answer.headers).toMatchObject({
      location: "/login?return_to=%2Fa",
      "cache-control": "no-store",
      "set-cookie": [expect.stringContaining("__Host-session=;")],
    });
    expect(Object.keys(answer.headers).join()).not.toContain("x-coatcheck");

    const uncached = await logIn();
    line.cut();
    expect((await send(port, "/", { token: uncached, headers })).verdict).toBe("503 unavailable");
  });
});
