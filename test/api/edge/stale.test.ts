import { readSettings } from "#server/edge/settings.ts";
import { describe, expect, it } from "vitest";

import { BOUND_MS, outcomeOf, startEdgeDeployment } from "./deployment.ts";

const rules = { pages: { max_stale_on_error: "2m" }, user: {} };

describe("a rule with max_stale_on_error (S-22)", () => {
  it("passes a cached session as stale and keeps the edge ready, until its limit", async () => {
    const { auth, logIn, tcpProxy, clock, url } = await startEdgeDeployment({ rules });
    const token = await logIn();
    const headers = { authorization: `Bearer ${token}` };
    const fresh = await auth("pages", token, { "x-session-stale": "true" });
    expect(fresh.headers.get("x-session-stale")).toBe("");

    await tcpProxy.close();
    clock.shiftMs += 2 * BOUND_MS;

    const stale = await auth("pages", token, { "x-session-stale": "" });
    expect(stale.headers.get("x-session-stale")).toBe("true");
    expect(await outcomeOf(Promise.resolve(stale))).toBe("200 ada");
    expect(await (await fetch(`${url}/v1/me/pages`, { headers })).json()).toMatchObject({
      session: { sub: "ada", stale: true },
    });
    expect((await fetch(`${url}/v1/logout/pages`, { method: "POST", headers })).status).toBe(503);
    expect(await outcomeOf(auth("user", token))).toBe("503 unavailable");
    expect((await fetch(`${url}/readyz`)).status).toBe(200);

    clock.shiftMs += 2 * BOUND_MS;
    expect(await outcomeOf(auth("pages", token))).toBe("503 unavailable");
    expect((await fetch(`${url}/readyz`)).status).toBe(503);
  });

  it.for([
    [{ min_aal: 2 }, "because it has max_stale_on_error"],
    [{ max_auth_age: "5m" }, "because it has max_stale_on_error"],
    [{ required_amr: ["otp"] }, "because it has max_stale_on_error"],
    [{ audience: "shop" }, "because it has max_stale_on_error"],
    [{ max_stale_on_error: "301s" }, "a duration from 1s to 5m"],
  ] as const)("cannot have %j", ([keys, message]) => {
    const file = { tenant: "acme", rules: { pages: { ...rules.pages, ...keys } } };

    expect(() => readSettings(JSON.stringify(file), String)).toThrow(message);
  });
});
