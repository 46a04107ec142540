import { forwardingHeaders, type GateOptions } from "@coatcheck/client/http";
import { describe, expect, it } from "vitest";

import type { Framework } from "./frameworks/framework.ts";
import { onNode } from "./frameworks/http.ts";
import { Browser, connect, FRAMEWORKS, openSite, startApplication } from "./site.ts";

const DEVICE = { ipAddress: "203.0.113.7", userAgent: "Bröwser/1 (a, b; c&d=e)", deviceId: "d 1" };

/** Logs a device-bound user in at service A, and starts service B with a cache of its own. */
async function start(framework: Framework, options: GateOptions<unknown>) {
  const { browser, authority, clock } = await openSite(onNode, { binding: () => DEVICE });
  const sessions = connect(authority.address, clock);
  await sessions.ready();
  const serviceB = new Browser([await startApplication(framework, sessions, options)]);
  await browser.logIn({ policy: "bound" });
  let headers: Record<string, string> = {};
  await browser.post((coatcheck) => (headers = forwardingHeaders(coatcheck)));
  return { browser, serviceB, headers };
}

describe.for(FRAMEWORKS)("a call on a user's behalf to a service in %s", ([, framework]) => {
  it("passes the binding check only if that service trusts the caller", async () => {
    let isTrusted: unknown = true;
    const { serviceB, headers } = await start(framework, {
      trustForwardedBinding: () => isTrusted as boolean,
    });

    expect((await serviceB.get("user", { headers })).is).toBe("200 ada");
    for (isTrusted of [false, Promise.resolve(false)])
      expect((await serviceB.get("user", { headers })).is).toBe("401 binding-mismatch");
  });
});

describe("forwarded device data", () => {
  it("is ignored by default", async () => {
    const { serviceB, headers } = await start(onNode, {});

    expect((await serviceB.get("user", { headers })).is).toBe("401 binding-mismatch");
  });

  it("counts only with a bearer token, and matches nothing if it is malformed", async () => {
    const { browser, serviceB, headers } = await start(onNode, {
      trustForwardedBinding: () => true,
    });

    for (const changed of [
      { authorization: "", cookie: `__Host-session=${browser.token}` },
      { "coatcheck-forwarded": "%&version=1e99" },
    ]) {
      const { is } = await serviceB.get("user", { headers: { ...headers, ...changed } });
      expect(is).toBe("401 binding-mismatch");
    }
  });

  it("lets the other service see an update that was just made", async () => {
    const { browser, serviceB, headers } = await start(onNode, {
      trustForwardedBinding: () => true,
    });
    await serviceB.get("user", { headers });
    let cart: unknown;

    await browser.post(async (coatcheck) => {
      await coatcheck.update({ set: { cart: "hat" }, invalidateCaches: false });
      await serviceB.get("user", {
        headers: forwardingHeaders(coatcheck),
        handler: ({ session }) => (cart = session?.attributes.get("cart")),
      });
    });

    expect(cart).toBe("hat");
  });

  it("is empty without a session, and a 503 if the session cannot be checked", async () => {
    const { browser, sessions } = await openSite(onNode, { whenUnavailable: "continue" });
    let headers: unknown;
    await browser.post((coatcheck) => (headers = forwardingHeaders(coatcheck)));
    expect(headers).toEqual({});
    await browser.logIn();
    await sessions.close();

    expect((await browser.post(forwardingHeaders)).is).toBe("503 unavailable");
  });
});
