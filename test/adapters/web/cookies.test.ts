import { SessionCookies } from "@coatcheck/client/cookies";
import { coatcheck } from "@coatcheck/client/express";
import { SessionGate } from "@coatcheck/client/http";
import { parseCookie } from "cookie";
import express from "express";
import * as fc from "fast-check";
import supertest from "supertest";
import { describe, expect, it, onTestFinished, vi } from "vitest";

import { CDN_HEADERS } from "./frameworks/framework.ts";
import { onNode } from "./frameworks/http.ts";
import { FRAMEWORKS, openSite } from "./site.ts";

const csrf = { secrets: ["s".repeat(32)] };

it("reads a cookie as the cookie package does", async () => {
  const cookies = new SessionCookies({ name: "id", secure: false });
  const piece = fc.constantFrom(
    "id",
    "id=",
    "; id=",
    ";",
    "; ",
    " ",
    "\t",
    "=",
    "x",
    "%41",
    "%",
    '"',
  );

  await fc.assert(
    fc.property(fc.string({ unit: piece }), (header) => {
      expect(cookies.read(header) ?? "").toBe(parseCookie(header)["id"] ?? "");
    }),
    { numRuns: 3_000 },
  );
});

describe("the cookie options", () => {
  it("give every cookie the Domain and Partitioned attributes, also when it is cleared", async () => {
    const { browser } = await openSite(onNode, {
      cookie: { domain: "shop.example", partitioned: true, recoveryPath: "/resume" },
      csrf: { ...csrf, exempt: () => true },
    });

    const { cookies } = await browser.post(async (c) => {
      await c.login({ subject: "ada", policy: "recoverable" });
      await c.update({ set: { cart: "hat" } });
    });
    expect((await browser.get("user")).is).toBe("200 ada");
    const cleared = (await browser.post((c) => c.logout())).cookies;

    expect(cookies.map((cookie) => cookie.split("=")[0])).toEqual(
      ["", "-csrf", "-recovery", "-version"].map((end) => `__Secure-session${end}`),
    );
    for (const cookie of [...cookies, ...cleared])
      expect(cookie).toMatch(/; Domain=shop\.example; .*Secure; Partitioned/);
    expect(browser.cookie("__Secure-session")).toBe("");
  });

  it("keep supertest.agent logged in over plain HTTP with secure: false", async () => {
    const { sessions } = await openSite(onNode);
    const auth = coatcheck(sessions, { cookie: { secure: false }, csrf });
    const app = express().use(auth);
    app.post("/login", async (request, response) => {
      await request.coatcheck.login({ subject: "ada" });
      response.end();
    });
    app.get("/me", auth.require(), (request, response) => {
      response.send(request.coatcheck.session?.subject);
    });
    const agent = supertest.agent(app);

    const cookies = (await agent.post("/login")).get("Set-Cookie");

    expect(cookies).toEqual([
      expect.stringMatching(/^coatcheck-session=.*; Path=\/; HttpOnly; SameSite=Lax$/),
      expect.stringMatching(/^coatcheck-session-csrf=.*; Path=\/; SameSite=Lax$/),
    ]);
    expect((await agent.get("/me")).text).toBe("ada");
  });

  it("warn once about secure: false in production", () => {
    const warn = vi.spyOn(process, "emitWarning").mockReturnValue();
    onTestFinished(() => {
      warn.mockRestore();
      vi.unstubAllEnvs();
    });

    for (const environment of ["development", "production", "production"]) {
      vi.stubEnv("NODE_ENV", environment);
      expect(new SessionCookies({ secure: false }).nameOf()).toBe("coatcheck-session");
      expect(warn).toHaveBeenCalledTimes(environment === "production" ? 1 : 0);
    }
  });
});

describe("a handler's CDN caching headers", () => {
  it.for(FRAMEWORKS)("are overridden only beside a session cookie in %s", async ([, framework]) => {
    const { browser } = await openSite(framework);
    const names = Object.keys(CDN_HEADERS);

    expect(names.map((await browser.get("open")).header)).toEqual(Object.values(CDN_HEADERS));
    expect(names.map((await browser.logIn()).header)).toEqual([
      "no-store",
      "no-store",
      "no-store",
      "0",
    ]);
  });

  it("are overridden by name in a custom adapter that cannot list its headers", async () => {
    const { sessions } = await openSite(onNode);
    const visit = await new SessionGate(sessions).open({
      native: undefined,
      method: "POST",
      ipAddress: undefined,
      header: () => undefined,
      onEnd: () => undefined,
    });
    await visit.coatcheck.login({ subject: "ada" });
    const headers = new Headers({ "Cloudflare-CDN-Cache-Control": "max-age=600" });

    visit.writeHeaders({
      has: headers.has.bind(headers),
      set: headers.set.bind(headers),
      append: headers.append.bind(headers),
    });

    expect(headers.get("cloudflare-cdn-cache-control")).toBe("no-store");
  });
});

describe.for(FRAMEWORKS.filter(([name]) => name !== "grpc-js" && name !== "Connect"))(
  "%s",
  ([, framework]) => {
    it("names the RFC 6750 error only if the request had a bearer token", async () => {
      const { browser, sessions } = await openSite(framework);
      await browser.logIn();
      const { token } = browser;
      async function challengeOf(route: "user" | "strong", authorization = ""): Promise<unknown> {
        return (await browser.get(route, { headers: { authorization } })).header(
          "www-authenticate",
        );
      }

      expect(await challengeOf("strong")).toBeUndefined();
      expect(await challengeOf("strong", `Bearer ${token}`)).toBe(
        'Bearer error="insufficient_scope"',
      );
      await sessions.revoke({ token });
      expect(await challengeOf("user", `Bearer ${token}`)).toBe('Bearer error="invalid_token"');
      expect(await challengeOf("user")).toBe("Bearer");
      expect(await challengeOf("user", "Bearer other")).toBe('Bearer error="invalid_token"');
      expect(await challengeOf("user", "Basic YTpi")).toBe("Bearer");
    });
  },
);
