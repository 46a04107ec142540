// An adapter validates guests too, and leaves their refusal to each route's rule.

import { createServer } from "node:http";

import { coatcheck as forExpress } from "@coatcheck/client/express";
import {
  delegationHeaders,
  delegationToken,
  forwardingHeaders,
  type RequestSession,
} from "@coatcheck/client/http";
import express from "express";
import { describe, expect, it } from "vitest";

import { listenDuringTest } from "../../kit/network/listen.ts";
import type { Framework } from "./frameworks/framework.ts";
import { onNode } from "./frameworks/http.ts";
import { recipe, runModule } from "./manual.ts";
import { FRAMEWORKS, openSite } from "./site.ts";

const everyMs = 600_000;

/** Opens a site whose browser has the cookie of a guest that another service created. */
async function openAsGuest(framework: Framework) {
  const { browser, sessions } = await openSite(framework);
  const { token } = await sessions.create({ anonymous: true, attributes: { cart: "hat" } });
  browser.store(`__Host-session=${token.reveal()}; Secure; Path=/`);
  return browser;
}

describe.for(FRAMEWORKS)("a guest on %s", ([, framework]) => {
  it("is not in session or validation, and keeps its cookie", async () => {
    const browser = await openAsGuest(framework);
    let seen: unknown[] = [];

    const { cookies } = await browser.post((c) => {
      seen = [c.session, c.validation, c.anySession?.attributes.get("cart"), c.session];
    });

    expect(seen).toEqual([undefined, { kind: "invalid", outcome: "anonymous" }, "hat", undefined]);
    expect(cookies).toEqual([]);
  });

  it("is not in session after the request has created and changed it, until the login", async () => {
    const { browser } = await openSite(framework);
    const subjects: unknown[] = [];

    await browser.post(async (c) => {
      await c.ensureAnySession();
      subjects.push(c.session?.subject);
      await c.update({ set: { cart: "hat" } });
      subjects.push(c.session?.subject);
      await c.login({ subject: "ada" });
      subjects.push(c.session?.subject, c.anySession?.subject);
    });

    expect(subjects).toEqual([undefined, undefined, "ada", "ada"]);
  });

  it("is in session and validation after a rule with allowAnonymous", async () => {
    const browser = await openAsGuest(framework);
    const seen: unknown[] = [];
    function record({ session, validation }: RequestSession): void {
      seen.push(`${validation.kind} ${session?.attributes.get("cart")}`);
    }

    await browser.get("guest", { handler: record });
    await browser.post(async (c) => {
      await c.require({ allowAnonymous: true });
      record(c);
    });

    expect(seen).toEqual(["valid hat", "valid hat"]);
  });

  it("keeps its cart through a refusal, a stream, two rotations and a login", async () => {
    const { browser, clock, sessions } = await openSite(framework, {
      rotation: { everyMs, when: () => true },
    });
    async function cart(): Promise<string | undefined> {
      return (await browser.session()).attributes.get("cart");
    }
    await browser.post((c) => c.ensureAnySession({ attributes: { cart: "hat" } }));
    const tokens = new Set([browser.token]);

    expect(await sessions.validate(browser.token)).toMatchObject({ outcome: "anonymous" });
    expect(await browser.get("user")).toMatchObject({ is: "401 anonymous", cookies: [] });

    const streamed = await browser.post(async (c) => {
      const { promise, resolve } = Promise.withResolvers();
      const { signal } = c.follow({ onAttributes: resolve });
      signal.addEventListener("abort", resolve);
      await promise;
      signal.throwIfAborted();
      await c.require({ allowAnonymous: true, minAal: 0 });
    });
    expect(streamed.is).toBe("200");

    clock.shiftMs += everyMs;
    expect(await cart()).toBe("hat");
    tokens.add(browser.token);

    await browser.post((c) => c.rotate({ trigger: "privilege-change" }));
    expect(await cart()).toBe("hat");
    tokens.add(browser.token);

    await browser.logIn();
    expect([tokens.size, (await browser.get("user")).is, await cart()]).toEqual([
      3,
      "200 ada",
      "hat",
    ]);
  });
});

it("refuses a guest with a cart at the manual's check of session", async () => {
  const { sessions } = await openSite(onNode);
  const auth = forExpress(sessions);
  const app = express().use(auth);
  await runModule(recipe("locals.js", "web.md"), { app });
  await runModule(recipe("cart.js", "web.md"), { app });
  app.get("/page", auth.require({ allowAnonymous: true }), (_request, response) => {
    response.json(response.locals["user"] ?? "no user");
  });
  const origin = `http://127.0.0.1:${await listenDuringTest(createServer(app))}`;
  const saved = await fetch(`${origin}/cart`, { method: "POST" });
  const headers = { cookie: saved.headers.getSetCookie()[0]?.split(";")[0] ?? "" };

  expect(await (await fetch(`${origin}/cart`, { headers })).text()).toBe("tea");
  expect((await fetch(`${origin}/orders`, { headers })).status).toBe(401);
  expect(await (await fetch(`${origin}/page`, { headers })).json()).toBe("no user");
});

describe("a request that has missed its guest", () => {
  const USES = Object.entries<(coatcheck: RequestSession) => unknown>({
    "a rule": (c) => c.require({ allowAnonymous: true }),
    update: (c) => c.update({ set: { cart: "coat" } }),
    "a login that replaces the cart": (c) => c.login({ subject: "ada", attributes: { cart: "" } }),
    forwardingHeaders,
    delegationHeaders: (c) => delegationHeaders(c, { audience: ["orders"] }),
    delegationToken: (c) => delegationToken(c, { audience: ["orders"] }),
  });

  it.for(USES)("fails at %s, and leaves the cart alone", async ([, use]) => {
    const browser = await openAsGuest(onNode);

    for (const member of ["session", "validation"] as const) {
      let outcome: unknown;
      await browser.post(async (c) => {
        outcome = c[member];
        outcome = await Promise.try(use, c).catch((error: unknown) => error);
      });
      expect(String(outcome)).toMatch(/^Error: .* Read coatcheck.anySession instead/);
    }

    const { subject, attributes } = await browser.session();
    expect([subject, attributes.get("cart")]).toEqual(["", "hat"]);
  });

  it("still logs in with the cart and sets other keys, but cannot overwrite the cart", async () => {
    const browser = await openAsGuest(onNode);
    let outcome: unknown;

    await browser.post(async (c) => {
      if (c.session === undefined) await c.login({ subject: "ada", attributes: { plan: "gold" } });
      await c.update({ set: { theme: "dark" } });
      outcome = await c.update({ set: { cart: "coat" } }).catch((error: unknown) => error);
    });

    expect(String(outcome)).toMatch(/^Error: .* Read coatcheck.anySession instead/);
    const { attributes } = await browser.session();
    expect(Object.fromEntries(attributes)).toEqual({ cart: "hat", plan: "gold", theme: "dark" });
  });

  it.for(USES)(
    "passes %s if it also asks for any session, as does one that reads nothing",
    async ([, use]) => {
      const preludes: ((coatcheck: RequestSession) => unknown)[] = [
        (c) => c.session ?? c.anySession,
        (c) => c.anySession && c.session,
        (c) => c.session ?? c.ensureAnySession(),
        () => undefined,
      ];

      for (const prelude of preludes) {
        const browser = await openAsGuest(onNode);
        const { is } = await browser.post(async (c) => {
          await prelude(c);
          await use(c);
        });
        expect(is).toMatch(/^200/);
      }
    },
  );
});
