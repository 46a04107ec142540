// An adapter validates guests too, and leaves their refusal to each route's rule.

import { describe, expect, it } from "vitest";

import { FRAMEWORKS, openSite } from "./site.ts";

const everyMs = 600_000;

describe.for(FRAMEWORKS)("a guest on %s", ([, framework]) => {
  it("keeps its cart through a refusal, a stream, two rotations and a login", async () => {
    const { browser, clock, sessions } = await openSite(framework, {
      rotation: { everyMs, when: () => true },
    });
    async function cart(): Promise<string | undefined> {
      return (await browser.session()).attributes.get("cart");
    }
    await browser.post((c) => c.ensure({ attributes: { cart: "hat" } }));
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
